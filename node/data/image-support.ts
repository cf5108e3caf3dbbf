// Determines which runtime this site has for container images, or why it has none (`data.images`).
// The compute nodes of a batch scheduler are assumed to have the same programs as this machine.
// The nodes of a Kubernetes cluster pull images themselves [IMAGE-6].

import { changeRootArguments, noChangeRootMessage } from '../scheduler/processes/image-entry.ts'
import { commandFailure, findProgram, unpackSandbox } from './unpack-sandbox.ts'

interface ImageSite {
  readonly images: 'auto' | 'bubblewrap' | 'apptainer' | 'none'
  readonly isEmbedded: boolean
  readonly hasPods?: boolean
  /** The embedded executor has its sandbox, or `scheduler.bubblewrap` is set. */
  readonly hasBubblewrap: boolean
}

export type ImageSupport =
  | { readonly runtime: 'bubblewrap' | 'apptainer' | 'kubelet' }
  | { readonly runtime: undefined; readonly reason: string }

export async function probeImages(site: ImageSite): Promise<ImageSupport> {
  if (site.hasPods) {
    return site.images === 'auto'
      ? { runtime: 'kubelet' }
      : { runtime: undefined, reason: 'on Kubernetes, images require data.images = "auto"' }
  }
  const runtime = site.images === 'apptainer' ? 'apptainer' : 'bubblewrap'
  const reason =
    configObstacle(site) ?? missingPrograms(runtime) ?? (await runFailure(site, runtime))
  return reason === undefined ? { runtime } : { runtime: undefined, reason }
}

function configObstacle({ images, isEmbedded, hasBubblewrap }: ImageSite): string | undefined {
  if (images === 'none') return 'data.images is "none"'
  if (images === 'apptainer' && isEmbedded && hasBubblewrap) {
    return 'Apptainer cannot run inside the sandbox; set data.images = "auto"'
  }
  if (images !== 'auto' || hasBubblewrap) return undefined
  return isEmbedded
    ? 'images require the sandbox; install bubblewrap and enable scheduler.sandbox'
    : 'images require scheduler.bubblewrap = true or data.images = "apptainer"'
}

function missingPrograms(runtime: 'bubblewrap' | 'apptainer'): string | undefined {
  const packages = {
    bwrap: 'bubblewrap',
    unsquashfs: 'squashfs-tools',
    ...(runtime === 'apptainer' ? { apptainer: 'Apptainer' } : { umoci: 'umoci' }),
  }
  const missing = Object.entries(packages).filter(([program]) => !findProgram(program))
  if (missing.length === 0) return undefined
  const list = (column: 0 | 1): string => missing.map((one) => one[column]).join(' and ')
  return `images require ${list(0)} in the daemon's PATH; install ${list(1)}`
}

async function runFailure(
  { isEmbedded }: ImageSite,
  runtime: 'bubblewrap' | 'apptainer',
): Promise<string | undefined> {
  const sandbox = unpackSandbox([])
  const failure = await commandFailure([...sandbox, '--', '/bin/sh', '-c', ':'])
  if (failure !== undefined) return `cannot unpack images: ${failure}`
  if (runtime === 'apptainer') return commandFailure(['apptainer', '--version'])
  // A batch job runs as an ordinary user, and the daemon's service may lack root's capabilities.
  const user = isEmbedded ? [] : ['--unshare-user', '--uid', '65534', '--gid', '65534']
  const view = ['bwrap', ...user, '--cap-drop', 'ALL', '--dev-bind', '/', '/', '--']
  for (const changeRoot of changeRootArguments) {
    const argv = [...view, ...changeRoot, '/', '/', 'true']
    if ((await commandFailure(argv)) === undefined) return undefined
  }
  return noChangeRootMessage
}
