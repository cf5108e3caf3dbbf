// Observes what this site can offer for the data of jobs: the cache, the image runtime, container
// programs and the directories of the data sets. Programs are probed once per loaded config.

import { access, constants, realpath, stat } from 'node:fs/promises'
import { formatBytes } from '../../../protocol/base/units.ts'
import { containerPrograms } from '../../../protocol/rules/jobs/container-program.ts'
import { traitsOf } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import type { DataCapacity } from '../../../protocol/rules/market/site-data.ts'
import type { Config } from '../../config/config.ts'
import { probeImages, type ImageSupport } from '../../data/image-support.ts'
import { findProgram, sandboxForTar } from '../../data/unpack-sandbox.ts'
import type { Driver } from '../../scheduler/driver.ts'
import { run } from '../../scheduler/processes/exec.ts'
import { clock } from '../../system/clock.ts'
import { codeOf, messageOf } from '../../system/failure.ts'
import { recorderError } from '../lookups/recorder.ts'
import { canMountSystem } from '../system/entry-program.ts'

interface DataObserver {
  /** Returns the image runtime under the current config. */
  images(): Promise<ImageSupport>
  capacity(cache: {
    readonly bytesMax: number
    /** The size of the cache's file system, or 0 if it is unknown. */
    readonly diskBytes: number
    readonly keptSinceEpochMs?: number
  }): Promise<DataCapacity>
}

type Scheduler = Pick<Driver, 'kind' | 'abilities'>
type Programs = NonNullable<DataCapacity['programs']>

type Probed = readonly [
  images: ImageSupport,
  programs: Programs,
  hasRoots: boolean,
  whyUnrecorded: string | undefined,
  mountsSystem: boolean,
]

const timeoutMs = 10_000
const unrecordedProblem = 'tasks cannot be recorded, so the site gets only declared jobs'
const noRootsProblem =
  "jobs that bring software are refused: they require tar, and bubblewrap or Apptainer, in the daemon's " +
  'PATH, and with batch.conf also the drop-in setuid.conf'

/** `driver` must have been started, because its sandbox decides what tasks can run. */
export function openDataObserver(
  current: { readonly config: Config },
  driver: Scheduler,
  isMember: (site: string) => boolean,
  /** The real path of the volume, outside of which pods can read nothing. */
  podVolume?: string,
): DataObserver {
  const probes = new WeakMap<Config, Promise<Probed>>()
  const checkDirectory = directoryChecker(podVolume)
  const traits = traitsOf(driver.kind)
  const hasPods = traits.images === 'pulled'
  const probed = (config: Config): Promise<Probed> => {
    const { seenAt, apptainer } = driver.abilities
    const site = { isEmbedded: traits.sandbox === 'driver', hasBubblewrap: seenAt && !apptainer }
    const probe =
      probes.get(config) ??
      Promise.all([
        probeImages({ ...site, hasPods, images: config.data.images }),
        // Apptainer does not start inside the sandbox of the embedded executor or in a pod.
        hasPods || (site.isEmbedded && site.hasBubblewrap) ? [] : findContainerPrograms(),
        // A pod has none of the system software that a user's environment builds on.
        seenAt &&
          !hasPods &&
          sandboxForTar().then((one) => (apptainer ? !!one : one === 'bubblewrap')),
        seenAt && !hasPods ? recorderError(site.isEmbedded) : undefined,
        canMountSystem(config, driver),
      ])
    probes.set(config, probe)
    return probe
  }
  return {
    images: async () => (await probed(current.config))[0],
    async capacity({ bytesMax, diskBytes, keptSinceEpochMs }) {
      const { config } = current
      const [support, programs, hasRoots, whyUnrecorded, mountsSystem] = await probed(config)
      const checked = await Promise.all(
        [...config.data.datasets].map(async ([name, { path }]) => {
          const error = await checkDirectory(path)
          return error
            ? [{ name, problem: `data set ${name} is not offered: ${path} ${error}` }]
            : []
        }),
      )
      const missing = checked.flat()
      // A daemon that cannot unpack software, as under accounts.conf, can still record its tasks.
      const mayRecord = driver.abilities.seenAt && !hasPods
      const { images } = config.data
      const reason = support.runtime || images === 'none' ? undefined : support.reason
      const exceedsDisk = diskBytes > 0 && bytesMax > diskBytes
      const unknownHomes = [...config.data.datasets].flatMap(([name, { homes }]) =>
        homes
          .filter((site) => !isMember(site))
          .map((site) => `dataset.${name}.homes names ${site}, which is not a member`),
      )
      return {
        cacheBytesMax: exceedsDisk ? diskBytes : bytesMax,
        ...(keptSinceEpochMs !== undefined && { keptSinceEpochMs }),
        images: support.runtime === 'bubblewrap' ? 'cpu' : support.runtime ? 'gpu' : 'none',
        ...(support.runtime === 'kubelet' && { pullsImages: true }),
        ...(hasRoots && { hasRoots }),
        ...(mayRecord && whyUnrecorded === undefined && { recordsLookups: true }),
        ...(hasRoots && mountsSystem && { mountsSystem }),
        missingDatasets: missing.map(({ name }) => name),
        programs,
        problems: [
          ...(reason !== undefined && images !== 'auto' ? [reason] : []),
          ...missing.map(({ problem }) => problem),
          ...unknownHomes,
          ...(driver.abilities.apptainer && !hasRoots ? [noRootsProblem] : []),
          ...(whyUnrecorded !== undefined ? [`${unrecordedProblem}: ${whyUnrecorded}`] : []),
          ...(exceedsDisk
            ? [`data.cache_max exceeds its file system of ${formatBytes(diskBytes)}`]
            : []),
        ],
        ...(reason && images === 'auto' && driver.abilities.seenAt && { imageNote: reason }),
      }
    },
  }
}

async function findContainerPrograms(): Promise<Programs> {
  const found = await Promise.all(
    containerPrograms
      .filter((name) => findProgram(name) !== undefined)
      .map(async (name) => {
        const result = await run([name, '--version'], { timeoutMs }).catch(() => undefined)
        const version = /\d[\w.+~-]{0,63}/.exec(result?.stdout ?? '')?.[0]
        return version === undefined ? [] : [{ name, version }]
      }),
  )
  return found.flat()
}

/**
 * Returns a function that reports why a path is unusable. A hung network file system blocks one
 * `stat` per path, and delays only the first capacity poll that waits for it.
 */
function directoryChecker(podVolume?: string): (path: string) => Promise<string | undefined> {
  const pending = new Map<string, Promise<string | undefined>>()
  return (path) => {
    const check =
      pending.get(path) ??
      new Promise<string | undefined>((resolve) => {
        const timer = clock.after(timeoutMs, () => resolve('does not respond'))
        void directoryError(path, podVolume).then((error) => {
          timer.stop()
          pending.delete(path)
          resolve(error)
        })
      })
    pending.set(path, check)
    return check
  }
}

async function directoryError(path: string, podVolume?: string): Promise<string | undefined> {
  try {
    if (!(await stat(path)).isDirectory()) return 'is not a directory'
    await access(path, constants.X_OK)
    const isVisible = podVolume === undefined || isInside(await realpath(path), podVolume)
    return isVisible ? undefined : `is not on the volume of the pods (${podVolume})`
  } catch (error) {
    return codeOf(error) === 'ENOENT' ? 'does not exist' : `is inaccessible (${messageOf(error)})`
  }
}
