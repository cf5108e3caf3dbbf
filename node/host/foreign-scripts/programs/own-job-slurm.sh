# Implements the Slurm commands inside a task: `scontrol`, `squeue` and `scancel` for the task's own
# job, and `scontrol show hostnames` for hosts without Slurm. It follows own-job.sh.
# shellcheck shell=sh

# Only a job of the batch commands or of overflow has the paths of its home.
: "${gn_script:=$gn_directory/.gridnode/script}" "${gn_work_directory:=$gn_directory}"
: "${gn_stdout=}" "${gn_stderr=}"

instant() { date -d "@$1" +%Y-%m-%dT%H:%M:%S; }
# Formats a duration like scontrol (span) and like squeue (short_span).
span() {
  [ "$1" -lt 86400 ] || printf '%d-' $(($1 / 86400))
  clock $(($1 % 86400))
}
short_span() {
  if [ "$1" -ge 86400 ]; then span "$1"
  elif [ "$1" -ge 3600 ]; then printf '%d:%02d:%02d' $(($1 / 3600)) $(($1 / 60 % 60)) $(($1 % 60))
  else printf '%d:%02d' $(($1 / 60)) $(($1 % 60)); fi
}

# Expands n[1-3,07]x to n1x n2x n3x n07x. Further brackets are expanded recursively.
hostnames() {
  list=${1-$SLURM_JOB_NODELIST}
  [ -n "$list" ] || fail 'host list is empty'
  printf '%s\n' "$list" | awk '
    function expand(word, from, to, parts, count, part, ends, at) {
      from = index(word, "[")
      if (!from) { if (word != "") print word; return }
      to = index(word, "]")
      count = split(substr(word, from + 1, to - from - 1), parts, ",")
      for (part = 1; part <= count; part++) {
        if (split(parts[part], ends, "-") < 2) ends[2] = ends[1]
        for (at = ends[1] + 0; at <= ends[2] + 0; at++)
          expand(substr(word, 1, from - 1) sprintf("%0" length(ends[1]) "d", at) \
            substr(word, to + 1))
      }
    }
    {
      word = ""; inside = 0
      for (place = 1; place <= length($0); place++) {
        letter = substr($0, place, 1)
        if (letter == "[") inside = 1
        if (letter == "]") inside = 0
        if (letter == "," && !inside) { expand(word); word = "" } else word = word letter
      }
      expand(word)
    }'
}

show_job() {
  requeue=1
  [ -z "$gn_no_requeue" ] || requeue=0
  cat <<END
JobId=$gn_raw_id${gn_task:+ ArrayJobId=$gn_id ArrayTaskId=$gn_task} JobName=$gn_name
   UserId=$gn_user($(id -u)) Account=${gn_project:-(null)}
   JobState=RUNNING Reason=None Dependency=(null)
   Requeue=$requeue Restarts=$gn_restarts BatchFlag=1 Reboot=0 ExitCode=0:0
   RunTime=$(span "$gn_used") TimeLimit=$(span "$gn_walltime") TimeMin=N/A
   StartTime=$(instant "$gn_started") EndTime=$(instant $((gn_started + gn_walltime))) Deadline=N/A
   Partition=$gn_queue
   NodeList=$SLURM_JOB_NODELIST
   BatchHost=$gn_node
   NumNodes=$SLURM_JOB_NUM_NODES NumCPUs=$gn_cores NumTasks=${SLURM_NTASKS:-$SLURM_JOB_NUM_NODES} \
CPUs/Task=${SLURM_CPUS_PER_TASK:-1}
   TRES=cpu=$gn_cores,mem=${gn_memory_mib}M,node=$SLURM_JOB_NUM_NODES
   Command=$gn_script
   WorkDir=$gn_work_directory
END
  [ -z "$gn_stdout" ] || printf '   %s\n' "StdErr=$gn_stderr" StdIn=/dev/null "StdOut=$gn_stdout"
  echo
}
command_scontrol() {
  oneliner=
  for word; do
    shift
    case $word in
      -o | --oneliner) oneliner=yes ;;
      -d | -dd | --details | -Q | --quiet) ;;
      *) set -- "$@" "$word" ;;
    esac
  done
  case "$1 $2" in
    'requeue '*) require_own "${2#[Jj]ob[Ii][Dd]=}"; requeue ;;
    'show job' | 'show jobid' | 'show jobs' | 'show job='* | 'show jobid='*)
      case $2 in *=*) asked=${2#*=} ;; *) asked=$3 ;; esac
      if [ -n "$asked" ]; then require_own "$asked"; else note_refusal; fi
      if [ -n "$oneliner" ]; then show_job | tr -s '\n ' '  '; echo; else show_job; fi ;;
    'show hostname' | 'show hostnames') shift 2; hostnames "$@" ;;
    'show conf'*)
      [ -n "$gn_scontrol" ] || fail "this host has no Slurm, whose configuration it could show"
      [ -e "$gn_own/lookups-scheduler" ] || :
      all=$("$gn_scontrol" "$@") || exit
      printf '%s\n' "$all" |
        awk '$1 == "ClusterName" { $0 = substr($0, 1, index($0, "=") + 1) ENVIRON["SLURM_CLUSTER_NAME"] } 1' ;;
    'show '* | '--version ' | '-V ' | 'version ')
      # [OUTSIDE-1] After this lookup, the command may reach the scheduler's daemons.
      [ -e "$gn_own/lookups-scheduler" ] || :
      [ -z "$gn_scontrol" ] || exec "$gn_scontrol" ${oneliner:+-o} "$@"
      case $2 in hostlist*) printf '%s\n' "$3"; exit ;; esac
      fail "this host has no Slurm: only 'show job', 'show hostnames' and 'show hostlist' work" ;;
    *) fail "'$1' is not available inside a gridnode job, only 'show' and 'requeue'" ;;
  esac
}

field() {
  case $1 in
    i | jobarrayid) title=JOBID value=$gn_id${gn_task:+_$gn_task} ;;
    A | jobid) title=JOBID value=$gn_raw_id ;;
    F | arrayjobid) title=ARRAY_JOB_ID value=$gn_id ;;
    K | arraytaskid) title=ARRAY_TASK_ID value=${gn_task:-N/A} ;;
    j | name) title=NAME value=$gn_name ;;
    u | username) title=USER value=$gn_user ;;
    a | account) title=ACCOUNT value=${gn_project:-(null)} ;;
    P | partition) title=PARTITION value=$gn_queue ;;
    T | state) title=STATE value=RUNNING ;;
    t | statecompact) title=ST value=R ;;
    r | reason) title=REASON value=None ;;
    l | timelimit) title=TIME_LIMIT value=$(short_span "$gn_walltime") ;;
    L | timeleft) title=TIME_LEFT value=$(short_span "$gn_left") ;;
    M | timeused) title=TIME value=$(short_span "$gn_used") ;;
    S | starttime) title=START_TIME value=$(instant "$gn_started") ;;
    e | endtime) title=END_TIME value=$(instant $((gn_started + gn_walltime))) ;;
    C | numcpus) title=CPUS value=$gn_cores ;;
    D | numnodes) title=NODES value=$SLURM_JOB_NUM_NODES ;;
    m | minmemory) title=MIN_MEMORY value=${SLURM_MEM_PER_NODE:-$gn_memory_mib}M ;;
    N | nodelist) title=NODELIST value=$SLURM_JOB_NODELIST ;;
    R | reasonlist) title='NODELIST(REASON)' value=$SLURM_JOB_NODELIST ;;
    B | batchhost) title=EXEC_HOST value=$gn_node ;;
    Z | workdir) title=WORK_DIR value=$gn_work_directory ;;
    o | command) title=COMMAND value=$gn_script ;;
    stdin) title=STDIN value=/dev/null ;;
    stdout) title=STDOUT value=$gn_stdout; [ -n "$value" ] || fail "$1 is not known for this job" ;;
    stderr) title=STDERR value=$gn_stderr; [ -n "$value" ] || fail "$1 is not known for this job" ;;
    restartcnt) title=RESTART_COUNT value=$gn_restarts ;;
    *) fail "the field $1 is not available inside a gridnode job" ;;
  esac
}
# Appends a column. The arguments are the field and its width: empty, 8, or .8 to right-align.
column() {
  field "$1"
  case $2 in '' | . | 0) shape=%s ;; .*) shape=%${2#.}$2s ;; *) shape=%-$2.$2s ;; esac
  # shellcheck disable=SC2059 # The format is built from digits and a dot.
  head=$head$(printf "$shape" "$title") row=$row$(printf "$shape" "$value")
}
command_squeue() {
  format='%.18i %.9P %.8j %.8u %.2t %.10M %.6D %R' long= header=yes head= row= asked=
  while [ $# -gt 0 ]; do
    case $1 in
      -h | --noheader) header= ;;
      -h?*) header=; word=-${1#-h}; shift; set -- "$word" "$@"; continue ;;
      --*=*) word=$1; shift; set -- "${word%%=*}" "${word#*=}" "$@"; continue ;;
      -[joOutnp]?*) word=$1 rest=${1#-?}; shift
        set -- "${word%"$rest"}" "$rest" "$@"; continue ;;
      -j | --job | --jobs) require_own "$2"; asked=$2; shift ;;
      -o | --format) format=$2 long=; shift ;;
      -O | --Format) long=$2 format=; shift ;;
      --me | -r | --array) ;;
      *) fail "$1 is not available inside a gridnode job, which sees only itself" ;;
    esac
    shift
  done
  # The home would also list other jobs.
  [ -n "$asked" ] || note_refusal
  for word in $(printf %s "$long" | tr 'A-Z,' 'a-z '); do
    case $word in *:*) size=${word#*:} ;; *) size=20 ;; esac
    column "${word%%:*}" "${size%%[!.0-9]*}"
  done
  while [ -n "$format" ]; do
    text=${format%%\%*}
    head=$head$text row=$row$text format=${format#"$text"}
    [ -n "$format" ] || break
    format=${format#?} size=${format%%[!.0-9]*} format=${format#"$size"} rest=${format#?}
    column "${format%"$rest"}" "$size"
    format=$rest
  done
  [ -z "$header" ] || printf '%s\n' "$head"
  printf '%s\n' "$row"
}

command_scancel() {
  signal= to=steps
  while :; do
    case $1 in
      -s | --signal) signal=$2; shift ;;
      --signal=*) signal=${1#*=} ;;
      -b | --batch) to=script ;;
      -f | --full) to=all ;;
      -Q | --quiet) ;;
      -*) fail "$1 is not available inside a gridnode job" ;;
      *) break ;;
    esac
    shift
  done
  require_own "$1"
  [ $# -eq 1 ] || note_refusal
  case ${signal#SIG} in '' | KILL | 9) end_job cancelled ;; esac
  is_first_node || fail 'signals can be sent only from the node of the script'
  case $to in
    script) others=$gn_pid ;;
    all) others=$(processes) ;;
    *) others=$(cat "$gn_own/steps" 2>/dev/null) ;;
  esac
  # shellcheck disable=SC2086 # A list of process IDs.
  kill "-${signal#SIG}" $others 2>/dev/null || :
}

# Scripts often end by logging their own usage, which must neither fail nor make the run invalid.
command_sacct() {
  echo "$gn_command: not available inside a gridnode job; run sacct where you submitted it" >&2
  for word; do
    word=${word#-j} word=${word#--job*=}
    ! is_own "${word%.*}" || return 0
  done
  note_refusal
}
command_sstat() { command_sacct "$@"; }
command_seff() { command_sacct "$@"; }
