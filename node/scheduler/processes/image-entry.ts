// Defines the last steps into an image: the host program that changes the root directory, and the
// shell code that sets the task's variables inside [IMAGE-3] [IMAGE-5].
//
// Invariant: the first program of the image starts after the account has changed, in a user
// namespace of its own, and without capabilities.

import { quotedWord } from '../../../protocol/base/shell-word.ts'
import type { TaskImage } from '../driver.ts'
import { renamedVariables, type RenamedVariables } from './task-variables.ts'

/** Root is not mapped: the mapping requires a capability, and would grant all of them inside. */
const withUnshare = `gn_root=$1 gn_wd=$2 gn_map=--map-current-user
shift 2
while read -r gn_name gn_id gn_rest; do
  [ "$gn_name" != Uid: ] || break
done </proc/self/status
[ "$gn_id" != 0 ] || gn_map=
exec unshare --user $gn_map --root "$gn_root" --wd "$gn_wd" -- "$@"`

/** Like signal-shield.ts, it passes on neither Python's signal settings nor its LC_CTYPE. */
const withPython = `import ctypes, os, signal, sys
for number in (signal.SIGPIPE, signal.SIGXFSZ):
    signal.signal(number, signal.SIG_DFL)
pairs = open("/proc/self/environ", "rb").read().split(b"\\0")
uid, gid = os.getuid(), os.getgid()
if ctypes.CDLL(None, use_errno=True).unshare(0x10000000) != 0:
    sys.exit("cannot create a user namespace: " + os.strerror(ctypes.get_errno()))
maps = [("setgroups", "deny"), ("uid_map", "%d %d 1" % (uid, uid)), ("gid_map", "%d %d 1" % (gid, gid))]
for name, text in maps if uid != 0 else []:
    with open("/proc/self/" + name, "w") as file:
        file.write(text)
os.chroot(sys.argv[1])
os.chdir(sys.argv[2])
os.execvpe(sys.argv[3], sys.argv[3:], dict(p.split(b"=", 1) for p in pairs if b"=" in p[1:]))`

/**
 * Alternative prefixes for the arguments `ROOT DIRECTORY COMMAND...`. The caller uses the first that
 * works. unshare(1) has these options since util-linux 2.35; RHEL 8 uses its system Python.
 */
export const changeRootArguments: readonly (readonly string[])[] = [
  ['sh', '-c', withUnshare, 'gridnode-root'],
  ...['/usr/libexec/platform-python', '/usr/bin/python3'].map((python) => [
    python,
    '-I',
    '-S',
    '-c',
    withPython,
  ]),
]

export const noChangeRootMessage =
  'entering an image requires nested user namespaces, and unshare from util-linux 2.35 or later ' +
  'or Python 3'

export const defaultImagePath = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin'

/** The programs that an image needs for the preface of a job script. */
export const prefacePrograms = [
  'awk',
  'cat',
  'chmod',
  'date',
  'env',
  'grep',
  'mkdir',
  'sed',
  'uname',
]

/** Variables that describe the host's software. Some schedulers set them in a login shell. */
export const unsetHostSoftware =
  'unset LD_LIBRARY_PATH LD_PRELOAD LIBRARY_PATH CPATH MANPATH PKG_CONFIG_PATH PYTHONHOME ' +
  'PYTHONPATH PERL5LIB R_LIBS CLASSPATH JAVA_HOME CONDA_PREFIX VIRTUAL_ENV BASH_ENV ENV ' +
  'MODULEPATH MODULESHOME LOADEDMODULES LMOD_CMD LMOD_DIR GRIDNODE_HOST_PATH'

/** A SIF's own script sets its variables. */
const imageDefaults = `export PATH=${defaultImagePath} SHELL=/bin/sh
[ ! -x /bin/bash ] || SHELL=/bin/bash
[ ! -x /.singularity.d/actions/exec ] || set -- /.singularity.d/actions/exec "$@"
exec "$@"`

/** Apptainer adds the GPU libraries to the search path, which the image's own must not remove. */
const restoreVariables = (count: number): string => `gn_libraries=$LD_LIBRARY_PATH gn_n=0
while [ "$gn_n" -lt ${count} ]; do
  eval "export \\"\\$GRIDNODE_CARRIED_$gn_n\\"; unset GRIDNODE_CARRIED_$gn_n"
  gn_n=$((gn_n + 1))
done
case $gn_libraries in */.singularity.d/libs*)
  case $LD_LIBRARY_PATH in */.singularity.d/libs*) ;; *)
    export LD_LIBRARY_PATH="\${LD_LIBRARY_PATH:+$LD_LIBRARY_PATH:}/.singularity.d/libs" ;;
  esac ;;
esac
exec "$@"`

/** Assigning to these would terminate bash, if that is the image's /bin/sh. */
const shellReserved = /^(BASHOPTS|BASH_VERSINFO|EUID|OPTIND|PPID|SHELLOPTS|UID|gn_n|gn_libraries)$/

/**
 * Returns the renamed variables of image and job, and the command prefix that restores them inside
 * the image. It needs only the image's /bin/sh.
 */
export function imageVariables(
  image: TaskImage,
  environment: Readonly<Record<string, string>>,
  { isApptainer = false } = {},
): RenamedVariables {
  const { GRIDNODE_TRANCHE = '', GRIDNODE_TASK_ID = '', GRIDNODE_HOST_PATH, ...own } = environment
  const { GRIDNODE_TRANCHE: _tag, GRIDNODE_TASK_ID: _task, ...ofImage } = image.environment
  const all = Object.entries({ ...ofImage, ...own, HOME: '/tmp', TMPDIR: '/tmp' }).filter(
    ([name]) => !shellReserved.test(name),
  )
  const restore = ['/bin/sh', '-c', restoreVariables(all.length), 'gridnode-variables']
  const defaults = `${unsetHostSoftware}\nexport HOME=/tmp\n${imageDefaults}`
  return {
    variables: {
      ...renamedVariables(Object.fromEntries(all)).variables,
      ...(GRIDNODE_HOST_PATH && { GRIDNODE_HOST_PATH }),
      GRIDNODE_TRANCHE,
      GRIDNODE_TASK_ID,
    },
    // Apptainer sets the defaults and runs the image's script itself.
    prefix: isApptainer ? restore : ['/bin/sh', '-c', defaults, 'gridnode-image', ...restore],
  }
}

/** Shell code that prepends a working prefix of `changeRootArguments` to the positional parameters. */
export const selectChangeRoot = `case $(unshare --help 2>/dev/null) in
*--map-current-user*) set -- ${changeRootArguments[0]!.map(quotedWord).join(' ')} "$@" ;;
*)
  gn_tool=$(command -v /usr/libexec/platform-python || command -v /usr/bin/python3) ||
    { echo 'gridnode: the task cannot start: ${noChangeRootMessage}' >&2; exit 125; }
  set -- "$gn_tool" ${changeRootArguments[1]!.slice(1).map(quotedWord).join(' ')} "$@" ;;
esac`
