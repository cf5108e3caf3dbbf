// Builds the command prefix that runs a task in its image: in the sandbox of the embedded executor
// or with bubblewrap alone [IMAGE-3], or with Apptainer [IMAGE-4]. An image is not a security
// boundary; the sandbox and the account determine what a task can access.

import { quotedWord } from '../../../protocol/base/shell-word.ts'
import { messageOf } from '../../system/failure.ts'
import type { Submission, TaskImage } from '../driver.ts'
import {
  imageVariables,
  noChangeRootMessage,
  selectChangeRoot,
  unsetHostSoftware,
} from './image-entry.ts'
import { imageMounts, rootBinds, workingDirectoryOf } from './image-mounts.ts'
import { inputLinkError } from './mount-aliases.ts'
import { taskMounts } from './root-mounts.ts'
import { sandboxImageRoot } from './sandbox-mounts.ts'
import { checkSeenAt, type SandboxOptions } from './sandbox.ts'
import { restoreTaskSignals, taskSignals } from './signal-shield.ts'
import type { RenamedVariables } from './task-variables.ts'

/** Stands for the task's directory in arguments. No path contains a NUL byte. */
const here = '\0'
/** The kernel limits a single argument, which holds all mounts, to 128 KiB. */
const programBytesMax = 100_000

/**
 * Returns the variables and the argument prefix for a command of a task that has an image. The
 * prefix must start in the task's directory, and inside `sandbox` if there is one.
 */
export function imageEntry(
  submission: Submission,
  environment: Readonly<Record<string, string>>,
  sandbox?: SandboxOptions,
): RenamedVariables {
  const image = submission.image!
  const isApptainer = image.runtime === 'apptainer'
  const { variables, prefix } = imageVariables(image, environment, { isApptainer })
  const outer = sandbox
    ? [...(sandbox.changeRoot ?? []), sandboxImageRoot, workingDirectoryOf(submission)]
    : ['/bin/sh', '-c', programOf(submission, image), 'gridnode-image']
  return { variables, prefix: [...outer, ...prefix] }
}

/** Returns the reason why the submission cannot run in its image, or undefined if it can. */
export function checkImage(submission: Submission, sandbox?: SandboxOptions): string | undefined {
  const { image, seenAt, resources, readOnly = [], roots = [], tasks } = submission
  if (!image) return undefined
  const nodes = resources.chunks?.reduce((sum, chunk) => sum + chunk.nodes, 0) ?? 1
  if (nodes > 1) return 'a task on several nodes cannot run in an image'
  const mounts = taskMounts(workingDirectoryOf(submission), roots)
  for (const { directory } of roots.length > 0 ? tasks : []) {
    const error = inputLinkError(mounts, directory, readOnly)
    if (error !== undefined) return error
  }
  if (image.runtime === 'apptainer') {
    if (sandbox) return 'Apptainer cannot run inside the sandbox of the embedded executor'
    const paths = [...mounts.map((one) => one.path), tasks[0]!.directory, ...readOnly]
    const path = paths.find((one) => /[,:]/.test(one))
    if (path !== undefined) return `Apptainer cannot mount ${path}: it contains a comma or a colon`
  } else if (resources.gpusPerTask) return 'a GPU job in an image requires Apptainer'
  if (sandbox && !sandbox.changeRoot) return noChangeRootMessage
  try {
    if (Buffer.byteLength(programOf(submission, image)) > programBytesMax) {
      return 'the image has too many entries in a directory that needs a mount point'
    }
  } catch (error) {
    return `cannot read the image: ${messageOf(error)}`
  }
  return seenAt === undefined ? undefined : checkSeenAt(seenAt)
}

function programOf(submission: Submission, image: TaskImage): string {
  return `gn_here=$(pwd -P)
PATH=\${GRIDNODE_HOST_PATH:-$PATH}
[ -d .gridnode/tmp ] || mkdir -p .gridnode/tmp
${image.runtime === 'apptainer' ? withApptainer(submission, image) : withBubblewrap(submission, image)}`
}

/** The image is assembled over /tmp, which exists on every node and which these programs ignore. */
function withBubblewrap(submission: Submission, image: TaskImage): string {
  const task = { ...submission, image, directory: here }
  const mounts = imageMounts(task, { root: '/tmp', isSandboxed: false })
  return `set -- /tmp ${quotedWord(workingDirectoryOf(submission))} "$@"
${selectChangeRoot}
${restoreTaskSignals}
trap '' ${taskSignals.join(' ')}
exec bwrap --die-with-parent --dev-bind / / ${shellText(mounts)} --chdir / -- "$@"`
}

/** The GPU vendor is known only on the compute node. */
function withApptainer(submission: Submission, image: TaskImage): string {
  const directory = workingDirectoryOf(submission)
  const binds = [
    { path: '/tmp', bind: `${here}/.gridnode/tmp:/tmp` },
    { path: directory, bind: `${here}:${directory}` },
    ...rootBinds({ ...submission, image, directory: here }).map(({ source, path, isReadOnly }) => ({
      path,
      bind: `${source}:${path}${isReadOnly ? ':ro' : ''}`,
    })),
    ...(submission.readOnly ?? []).map((path) => ({ path, bind: `${path}:${path}:ro` })),
  ]
    .sort((a, b) => a.path.length - b.path.length)
    .flatMap(({ bind }) => ['--bind', bind])
  const gpus = submission.resources.gpusPerTask
    ? 'if [ -e /dev/kfd ] && [ ! -e /dev/nvidiactl ]; then gn_gpu=--rocm; else gn_gpu=--nv; fi'
    : 'gn_gpu='
  const options = ['--userns', '--no-home', '--no-mount', 'cwd', ...binds, '--pwd', directory]
  return `${gpus}
${unsetHostSoftware}
export SHELL=/bin/sh
exec apptainer -s exec $gn_gpu ${shellText([...options, image.root])} "$@"`
}

function shellText(argv: readonly string[]): string {
  return argv.map((word) => word.split(here).map(quotedWord).join('"$gn_here"')).join(' ')
}
