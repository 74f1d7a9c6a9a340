#!/bin/sh
# Gives each pod of the StatefulSet kv its present template, and never takes the majority.
#
#   sh replace-pods.sh [--namespace NAME] [other flags of kubectl]
#
# 1. While a pod with the present template does not run, no pod is replaced: the template may be broken.
# 2. Outdated pods that do not run come first, because they have no vote to lose.
# 3. A running pod is stopped only if all replaced pods are ready, and a majority of the nodes confirms that every
#    shard keeps its majority without it. A ready pod is evicted, which respects the disruption budget as a drain does.
#
# The script fails after WAIT_SECONDS (default: 600) without progress. It is safe to interrupt, and to run again.
set -eu

fail() {
  echo "replace-pods: $1" >&2
  exit "${2:-1}"
}

manual=docs/operate/kubernetes.md
wait_seconds=${WAIT_SECONDS:-600}
case $wait_seconds in *[!0-9]* | 0?*) fail "WAIT_SECONDS must be a whole number, such as 600" 2 ;; esac
case ${1:--} in -h | --help) exec sed -n '2,11s/^# \{0,1\}//p' "$0" ;; -*) ;;
*) fail "the arguments must be flags of kubectl, such as --namespace $1" 2 ;; esac

set_fields='{{.metadata.namespace}} {{.spec.updateStrategy.type}} {{.spec.replicas}} {{.metadata.generation}}'
set_fields="$set_fields"' {{or .status.observedGeneration 0}} {{.status.updateRevision}}'
# One word for each pod: NAME,REVISION,STATES
pod_fields='{{range .items}}{{.metadata.name}},{{index .metadata.labels "controller-revision-hash"}},
{{- if .metadata.deletionTimestamp}}ending{{else}}
{{- range .status.containerStatuses}}{{if and (eq .name "kv") .state.running}}running{{end}}{{end}}
{{- range .status.conditions}}{{if and (eq .type "Ready") (eq .status "True")}}+ready{{end}}{{end}}
{{- end}} {{end}}'

progress() {
  deadline=$(($(date +%s) + wait_seconds))
}

# Whether `pod` may stop. Each node that counts must respond itself, because the others need seconds to notice that it hangs.
may_stop() {
  agreed=0 reason="too few other pods run"
  for asked in $running; do
    [ "$asked" != "$pod" ] || continue
    if said=$(kubectl "$@" exec "$asked" --container kv -- kv health --stop-host "$pod.kv" 2>&1); then
      agreed=$((agreed + 1))
      [ "$agreed" -le $((replicas / 2)) ] || return 0
    else
      reason="$asked says: $said"
    fi
  done
  return 1
}

# Stops one of the outdated pods that run, or puts the obstacle into `reason`.
stop_one() {
  for pod in $unready $outdated; do
    may_stop "$@" || continue
    case " $unready" in
    # The budget counts such a pod as down already, and may forbid its eviction.
    *" $pod "*) kubectl "$@" delete pod "$pod" --wait=false --ignore-not-found >/dev/null ;;
    *)
      reason=$(echo '{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "'"$pod"'"}}' |
        kubectl "$@" create --raw "/api/v1/namespaces/$namespace/pods/$pod/eviction" --filename - 2>&1) || continue
      ;;
    esac
    echo "replacing $pod"
    progress
    return
  done
  reason="no outdated pod may stop: $reason"
}

progress
while :; do
  fields=$(kubectl "$@" get statefulset kv --output "go-template=$set_fields")
  read -r namespace strategy replicas generation observed revision <<END
$fields
END
  [ "$strategy" = OnDelete ] || fail "the StatefulSet kv has the strategy $strategy; follow $manual#adopt-an-installation-without-the-chart"

  reason='' outdated='' unready='' down='' running='' is_broken='' count=0
  if [ "$observed" = "$generation" ]; then
    pods=$(kubectl "$@" get pods --selector app=kv,statefulset.kubernetes.io/pod-name --output "go-template=$pod_fields")
    for each in $pods; do
      pod=${each%%,*} count=$((count + 1))
      case $each in *,running*) running="$running $pod" ;; esac
      case $each in
      *,ending) reason="$pod does not end" ;;
      *,"$revision",*+ready) ;;
      *,"$revision",running) reason="$pod has the present template, and is not ready" ;;
      *,"$revision",*) reason="$pod has the present template, and does not run" is_broken=1 ;;
      *,running) unready="$pod $unready" ;;
      *,running+ready) outdated="$pod $outdated" ;;
      *) down="$down $pod" ;;
      esac
    done
    [ "$count" = "$replicas" ] || reason=${reason:-"$count pods exist instead of $replicas"}
  else
    reason="the controller has not seen the last change"
  fi

  if [ -n "$down" ] && [ -z "$is_broken" ]; then
    for pod in $down; do
      echo "replacing $pod, which is down"
      kubectl "$@" delete pod "$pod" --wait=false --ignore-not-found >/dev/null
    done
    progress
  elif [ -z "$reason" ]; then
    [ -n "$unready$outdated" ] || break
    stop_one "$@"
  fi
  [ "$(date +%s)" -le "$deadline" ] || fail "no progress in $wait_seconds s, because $reason
See kubectl describe pod, kubectl logs, and $manual#update-the-pods. Then run this script again."
  sleep 1
done
# A node rejects the name of a host that is no member.
if kubectl "$@" exec kv-0 --container kv -- kv health --stop-host "kv-$replicas.kv" >/dev/null 2>&1; then
  fail "kv-$replicas is a member, but has no pod; scale the StatefulSet back up, or follow $manual#five-nodes"
fi
echo "all $replicas pods are ready, and have the present template"
