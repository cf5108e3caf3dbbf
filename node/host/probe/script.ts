// Generates the script of a test job, and parses its report. Pure.
//
// The script prints one `KEY VALUE` line for each fact, and judges nothing. It must reach its last
// line on a node that has only a shell, so every program may be missing or hang.

import { quotedWord } from '../../../protocol/base/shell-word.ts'
import { osReleasePaths } from '../../../protocol/rules/jobs/platform/distribution.ts'
import { viewArguments } from '../../scheduler/batch/view.ts'
import { changeRootArguments, prefacePrograms } from '../../scheduler/processes/image-entry.ts'
import { hardwareLines, variableLines } from '../facts/survey.ts'
import { recorderTest } from '../lookups/recorder.ts'

export interface ScriptPlan {
  /** Programs to look for, besides `requiredPrograms`. */
  readonly programs: readonly string[]
  readonly cvmfs: readonly string[]
  /** Whether tasks start bubblewrap and container programs themselves. */
  readonly triesContainers: boolean
  /** The value of `scheduler.program`, or ''. */
  readonly program: string
  /** The site's port, as `HOST:PORT`. */
  readonly addresses: readonly string[]
  /** A file that tasks must not be able to read. */
  readonly keyPath: string
}

/** The values of each key, in the order in which they were printed. */
export type Report = ReadonlyMap<string, readonly string[]>

/** The job script and the setup of a task call these. */
export const requiredPrograms = [
  ...prefacePrograms,
  ...'bash id ln ls mkfifo mv readlink rm sleep timeout xargs'.split(' '),
]

/** These clean a node after a user of the account pool. */
export const cleanupPrograms = ['find', 'ps']

export const reportBytesMax = 2 * 2 ** 20

/** [SYSTEM-4] Prints a digest of the installed packages. */
export const printPackages = `echo "packages $({ dpkg-query -W; rpm -qa; } 2>/dev/null | LC_ALL=C sort | cksum)"`

const words = (list: readonly string[]): string => list.map(quotedWord).join(' ')

/**
 * `try KEY COMMAND...` prints the exit code and the last line of the output, other than
 * the one on which Apptainer resets the color.
 */
const functions = `has() { command -v "$1" >/dev/null 2>&1; }
limited() { if has timeout; then timeout -k 2 20 "$@"; else "$@"; fi; }
each() { while IFS= read -r line; do printf '%s %s\\n' "$1" "$line"; done; }
try() {
  key=$1
  shift
  output=$(limited "$@" 2>&1 </dev/null)
  code=$? output=\${output%?$(printf '\\033')?0m}
  printf '%s %s %s\\n' "$key" $code "\${output##*
}"
}`

/** A limit may be set on any ancestor of the job's cgroup, in version 1 or 2. */
const memoryLimits = `while IFS=: read -r number controllers path; do
  case $controllers in
    '') top=/sys/fs/cgroup name=memory.max ;;
    *memory*) top=/sys/fs/cgroup/memory name=memory.limit_in_bytes ;;
    *) continue ;;
  esac
  while [ "\${path#/}" != "$path" ]; do
    read -r limit <"$top$path/$name" && echo "memory_limit $limit"
    path=\${path%/*}
  done
done </proc/self/cgroup
echo "ulimit_kib $(ulimit -v)"
echo "allocated_mib $SLURM_MEM_PER_NODE"
echo "allocated_mib_per_core $SLURM_MEM_PER_CPU"
read -r name size unit </proc/meminfo && echo "node_kib $size"`

const gpus = `echo "gpu_variable \${CUDA_VISIBLE_DEVICES:-\${ROCR_VISIBLE_DEVICES:-$ZE_AFFINITY_MASK}}"
if has nvidia-smi; then
  try nvidia_smi nvidia-smi -L
  limited nvidia-smi -L | each gpu
fi
for device in /dev/nvidia[0-9]* /dev/kfd; do (: <"$device") && echo "gpu_device $device"; done`

const modules = `if [ -r "$MODULESHOME/init/bash" ]; then
  echo "module_system $MODULESHOME"
  limited bash -c '. "$MODULESHOME/init/bash"
    if [ -n "$LMOD_CMD" ]; then module -t --show_hidden avail
    else module -t avail; module -t avail --all; fi' 2>&1 | each module
fi`

/** A view has a directory of its own, because it writes files there that belong to a task. */
function tryView(key: string, options: Parameters<typeof viewArguments>[1] = {}): string {
  const view = words(viewArguments('/gridnode/probe', options))
  return `(mkdir -p ${key}/.gridnode && cd ${key} && try ${key} ${view} true)`
}

const containers = `if has bwrap; then
  try bwrap bwrap --dev-bind / / true
  ${tryView('view')}
  ${changeRootArguments.map((argv) => `try change_root bwrap --dev-bind / / -- ${words(argv)} / / true`).join('\n  ')}
fi
if has apptainer || has singularity; then
  ${tryView('view_userns', { apptainer: 'userns' })}
  ${tryView('view_setuid', { apptainer: 'setuid' })}
fi
has unshare && try userns unshare --user true
for name in apptainer singularity; do has $name && try $name $name --version; done`

export function probeScript(plan: ScriptPlan): string {
  const { program, addresses } = plan
  const children = `try program ${quotedWord(program)} help
for address in ${words(addresses)}; do
  host=\${address%:*}; host=\${host#[[]}
  try port timeout 5 bash -c ': <"/dev/tcp/$0/$1"' "\${host%]}" "\${address##*:}"
done`
  return `exec 2>/dev/null
${functions}
echo "node $(uname -n)"
echo "arch $(uname -m)"
echo "user $(id -un)"
echo "uid $(id -u)"
[ ! -r ${quotedWord(plan.keyPath)} ] || echo 'reads_keys yes'
try write sh -c 'echo "#!/bin/sh" >program && ln -s program link'
try execute sh -c 'chmod 700 program && ./program'
try recorder ${recorderTest}
for name in ${words([...requiredPrograms, ...cleanupPrograms, 'nsenter', ...plan.programs])}; do has "$name" || echo "missing $name"; done
echo "libc $(getconf GNU_LIBC_VERSION)"
for file in ${words(osReleasePaths)}; do [ ! -r "$file" ] || { each os_release <"$file"; break; }; done
${hardwareLines}
for name in ${words(plan.cvmfs)}; do limited ls "/cvmfs/$name/" >/dev/null || echo "missing_cvmfs $name"; done
echo "cores_allocated \${SLURM_CPUS_ON_NODE:-\${NSLOTS:-\${LSB_DJOB_NUMPROC:-\${PBS_NUM_PPN:-$NCPUS}}}}"
echo "cores_usable $(unset OMP_NUM_THREADS OMP_THREAD_LIMIT; nproc)"
${printPackages}
${memoryLimits}
${gpus}
${modules}
${plan.triesContainers ? containers : ''}
${program === '' ? 'echo "program_found $(command -v gridnode)"' : children}
echo "clock $(date +%s)"
echo 'done yes'
`
}

/** [FACT-1] */
export const surveyScript = `exec 2>/dev/null
${functions}
${variableLines}
${hardwareLines}
echo 'done yes'
`

export function parseReport(text: string): Report {
  const report = new Map<string, string[]>()
  for (const [, key = '', value = ''] of text.matchAll(/^([a-z_]+) (.*)\n/gm)) {
    const values = report.get(key) ?? []
    report.set(key, values)
    values.push(value.trim())
  }
  return report
}
