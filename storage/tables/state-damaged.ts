/** The file has other content than the node wrote, or belongs to another node. */
export class StateDamaged extends Error {
  override name = "StateDamaged";
  readonly path: string;
  readonly detail: string;
  /** False if the file may be intact and only this version cannot read it. */
  readonly isRepairable: boolean;

  constructor(path: string, detail: string, isRepairable = true) {
    super(`${path}: ${detail}`);
    this.path = path;
    this.detail = detail;
    this.isRepairable = isRepairable;
  }
}
