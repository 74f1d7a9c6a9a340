/**
 * `kv completion SHELL`: prints a script that completes commands, actions, flags and their values in a shell.
 * The script is made from the table of commands, so it always fits the version that printed it.
 *
 * It uses no package, because the package that was tried starts kv for each Tab.
 */

import { flagHelp, type FlagDeclaration } from "../node/config/flag.ts";
import { UsageError } from "../node/process/exit.ts";
import { write } from "../node/process/output.ts";
import {
  namesOfCommands,
  offeredFlags,
  subcommand,
  type Subcommands,
} from "./command-line/subcommand.ts";

interface FlagWords {
  /** With their dashes: `-o`, `--output`. */
  readonly names: readonly string[];
  /** The name of its value; null if the flag has no value. */
  readonly value: string | null;
  /** The values, if there are only a few. */
  readonly choices: readonly string[];
  readonly help: string;
}

interface CommandWords {
  /** Empty for the start of a node. */
  readonly name: string;
  readonly help: string;
  readonly flags: readonly FlagWords[];
  /** Words that can follow the command. Empty if any text can follow. */
  readonly words: readonly string[];
  readonly takesFile: boolean;
}

/** `debug, info or warn (default: info)` lists the choices. */
const choiceList = /^(?:[A-Z][a-z ]+: )?((?:[a-z]+, )*[a-z]+ or [a-z]+)(?: \(|$)/;

function flagWords([name, flag]: [string, FlagDeclaration]): FlagWords {
  const { short, value = null } = flag;
  const choices = value === null ? undefined : choiceList.exec(flag.help)?.[1];
  return {
    names: short === undefined ? [`--${name}`] : [`-${short}`, `--${name}`],
    value,
    choices: choices?.split(/, | or /) ?? [],
    help: flagHelp(flag),
  };
}

function commandWords(commands: Subcommands): CommandWords[] {
  return Array.from(commands, ([name, command]) => {
    const { usage, help, actions = {}, choices = Object.keys(actions) } = command;
    return {
      name,
      help,
      flags: Object.entries(offeredFlags(command)).map(flagWords),
      words: choices === "commands" ? namesOfCommands(commands) : choices,
      takesFile: /[<[]file[>\]]/.test(usage),
    };
  });
}

const quoted = (text: string): string => `'${text.replaceAll("'", `'\\''`)}'`;

function bash(commands: readonly CommandWords[]): string {
  const valued = new Map(
    commands.flatMap(({ flags }) =>
      flags.flatMap(({ names, value, choices }) =>
        value === null ? [] : [[names.join(" | "), choices] as const],
      ),
    ),
  );
  const listed = [...valued].filter(([, choices]) => choices.length > 0);
  const free = [...valued.keys()].filter((names) => valued.get(names)?.length === 0);
  const values = listed.map(([names, choices]) => {
    return `  ${names}) words=${quoted(choices.join(" "))} ;;`;
  });
  const cases = commands.map(({ name, words, flags: own }) => {
    const offered = own.flatMap(({ names }) => names).join(" ");
    const first = words.length === 0 ? "" : ` first=${quoted(words.join(" "))}`;
    return `  ${quoted(name)}) flags=${quoted(offered)}${first} ;;`;
  });
  const names = commands.flatMap(({ name }) => (name === "" ? [] : [name])).join(" | ");
  return `# Completion of kv for bash. In ~/.bashrc: source <(kv completion bash)
_kv() {
  local word=\${COMP_WORDS[COMP_CWORD]} command='' place=1 at words='' flags='' first=''
  for ((at = 1; at < COMP_CWORD; at++)); do
    case \${COMP_WORDS[at]} in
    ${names}) command=\${COMP_WORDS[at]} place=$((COMP_CWORD - at)) && break ;;
    esac
  done
  COMPREPLY=()
  case \${COMP_WORDS[COMP_CWORD - 1]} in
${values.join("\n")}
  ${free.join(" | ")}) return ;;
  *)
    case $command in
${cases.map((line) => `  ${line}`).join("\n")}
    esac
    if [[ $word == -* ]]; then words=$flags; elif ((place == 1)); then words=$first; fi
    ;;
  esac
  COMPREPLY=($(compgen -W "$words" -- "$word"))
}
# Without a match, bash completes the names of files.
complete -o default -F _kv kv
`;
}

function zsh(commands: readonly CommandWords[]): string {
  const escaped = (text: string): string => text.replaceAll(/[[\]:\\]/g, String.raw`\$&`);
  const flagSpecs = (flags: readonly FlagWords[]): string[] =>
    flags.flatMap(({ names, value, choices, help }) => {
      const values = /^(?:FILE|DIR)$/.test(value ?? "") ? "_files" : `(${choices.join(" ")})`;
      const behind = value === null ? "" : `:${value}:${values === "()" ? " " : values}`;
      return names.map((name) => quoted(`(${names.join(" ")})${name}[${escaped(help)}]${behind}`));
    });
  const restOf = ({ words, takesFile }: CommandWords): string => {
    if (words.length > 0) return `'1: :(${words.join(" ")})' '*: :_files'`;
    return takesFile ? "'*: :_files'" : "'*: : '";
  };
  const [start, ...others] = commands;
  const described = others.map(({ name, help }) => `    ${quoted(`${name}:${help}`)}`);
  const cases = others.map((command) => {
    const specs = [...flagSpecs(command.flags), restOf(command)].join(" \\\n      ");
    return `    ${command.name}) _arguments \\\n      ${specs} ;;`;
  });
  return `#compdef kv
# Completion of kv for zsh. In ~/.zshrc, after compinit: source <(kv completion zsh)
_kv() {
  local context state state_descr line
  typeset -A opt_args
  local -a commands=(
${described.join("\n")}
  )
  _arguments -C \\
    ${flagSpecs(start?.flags ?? []).join(" \\\n    ")} \\
    '1: :->command' '*:: :->rest'
  case $state in
  command) _describe -t commands command commands ;;
  rest)
    case $words[1] in
${cases.join("\n")}
    esac
    ;;
  esac
}
if [[ $funcstack[1] == _kv ]]; then _kv "$@"; else compdef _kv kv; fi
`;
}

function fish(commands: readonly CommandWords[]): string {
  const text = (words: string): string => `'${words.replaceAll(/['\\]/g, String.raw`\$&`)}'`;
  const lines = commands.flatMap(({ name, help, flags, words, takesFile }) => {
    const isHere = name === "" ? "__fish_use_subcommand" : `'__fish_seen_subcommand_from ${name}'`;
    const start = `complete -c kv -n ${isHere}`;
    const own = flags.map(({ names, value, choices, help: meaning }) => {
      const options = names.map((each) =>
        each.startsWith("--") ? `-l ${each.slice(2)}` : `-s ${each.slice(1)}`,
      );
      if (/^(?:FILE|DIR)$/.test(value ?? "")) options.push("-r -F");
      else if (value !== null) options.push(`-x -a ${text(choices.join(" "))}`);
      return `${start} ${options.join(" ")} -d ${text(meaning)}`;
    });
    if (name !== "") {
      own.push(`complete -c kv -n __fish_use_subcommand -a ${name} -d ${text(help)}`);
      if (words.length > 0) own.push(`${start} -a ${text(words.join(" "))}`);
    }
    if (takesFile) own.push(`${start} -F`);
    return own;
  });
  return `# Completion of kv for fish: kv completion fish > ~/.config/fish/completions/kv.fish
complete -c kv -f
${lines.join("\n")}
`;
}

const scripts: Readonly<Record<string, (commands: readonly CommandWords[]) => string>> = {
  bash,
  zsh,
  fish,
};

export const shells: readonly string[] = Object.keys(scripts);

export const completionCommand = subcommand({
  usage: "completion <shell>",
  help: "Print a completion script for bash, zsh or fish",
  group: "tools",
  flags: {},
  choices: shells,
  example: "source <(kv completion bash)",
  run: ({ words: [shell = ""], commands }) =>
    write(process.stdout, completionScript(shell, commands)),
});

/** Throws a `UsageError` if the shell is not known. */
export function completionScript(shell: string, commands: Subcommands): string {
  if (!shells.includes(shell)) {
    throw new UsageError(`no completion for the shell "${shell}"; there are ${shells.join(", ")}`);
  }
  return scripts[shell]?.(commandWords(commands)) ?? "";
}
