// Keeps the site's platform current, and applies the overrides of [platform] [PLATFORM-2].
// Detection runs in the background, and a failure keeps the previous result.

import { readFile } from 'node:fs/promises'
import {
  cpuFeatureNamed,
  cpuFeatureNames,
} from '../../../protocol/rules/jobs/platform/cpu-features.ts'
import {
  moduleListOf,
  type ModuleEntry,
} from '../../../protocol/rules/jobs/platform/module-list.ts'
import { traitsOf } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import type { OwnPlatform } from '../../../protocol/rules/jobs/platform/site-platform.ts'
import type { CurrentConfig } from '../../config/current-config.ts'
import { refusalAdvice } from '../../packing/module-guard/guarded-shell.ts'
import type { Capacity } from '../../scheduler/capacity.ts'
import { BoundedMap } from '../../system/bounded-map.ts'
import { clock } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import type { Logger } from '../../system/logger.ts'
import type { KnownFacts } from '../facts/known-facts.ts'
import {
  detectHierarchy,
  detectPlatform,
  type Detected,
  type Detection,
} from './detect-platform.ts'
import { parseAvailable, softwareOf } from './module-output.ts'

export interface PlatformWatch {
  /**
   * Starts a detection if one is due. The first call waits for it, so that the first offer has it.
   */
  read(capacity: Capacity): Promise<OwnPlatform | undefined>
  /** Like `read`, but waits until the detection in progress has listed the modules or failed. */
  readDetected(capacity: Capacity): Promise<OwnPlatform | undefined>
  /** Makes a detection due. */
  expire(): void
  stop(): Promise<void>
}

const surveyMs = 10 * 60_000
/** Walking a hierarchy is expensive, so it is repeated less often unless its top level changes. */
const hierarchyMs = 60 * 60_000
const firstWaitMs = 10_000
const warnedMax = 64
/** The software of the daemon's machine says nothing about that of pods or of other sites. */
const nothing: Detected = { machine: {}, available: '', loaded: [], separators: '.', isLmod: false }

interface Parts {
  readonly current: CurrentConfig
  readonly logger: Logger
  readonly facts: KnownFacts
  readonly onChange: () => void
}

export function watchPlatform(parts: Parts): PlatformWatch {
  const { current, logger } = parts
  const { login } = traitsOf(current.config.scheduler.kind)
  const stopping = new AbortController()
  const first = Promise.withResolvers<void>()
  let listed = Promise.withResolvers<void>()
  let platform: OwnPlatform | undefined
  let running: Promise<void> | undefined
  let dueMs = -Infinity
  let hierarchy = { available: '', dueMs, entries: [] as readonly ModuleEntry[] }
  const warned = new BoundedMap<string, true>(warnedMax)

  const publish = (detected: Detected, below: readonly ModuleEntry[]): void => {
    const available = parseAvailable(detected.available)
    const { modules, omitted } = moduleListOf([...available, ...below], detected)
    if (omitted > 0) logger.warn('the module list is too long to publish in full', { omitted })
    const next = {
      ...detected.machine,
      ...(modules.lines && { modules }),
      software: softwareOf(available),
    }
    const isChanged = JSON.stringify(platform) !== JSON.stringify(next)
    platform = next
    listed.resolve()
    if (isChanged) parts.onChange()
  }

  const detect = async (): Promise<void> => {
    const detection: Detection = {
      signal: stopping.signal,
      maintainers: current.config.data.moduleMaintainers,
      onRefused(refused) {
        const detail = refusalAdvice(refused)
        if (detail === undefined || warned.get(detail)) return
        warned.refresh(detail, true)
        logger.warn('skipped modulefiles that users can change', { detail })
      },
    }
    const detected = login === 'host' ? await detectPlatform(detection) : nothing
    const file = current.config.platform.modules_file
    if (file !== undefined)
      return publish({ ...detected, available: await readFile(file, 'utf8') }, [])
    if (!detected.isLmod) return publish(detected, [])
    publish(detected, hierarchy.entries)
    const { available } = detected
    if (available === hierarchy.available && clock.monotonicMs() < hierarchy.dueMs) return
    hierarchy = { ...hierarchy, available, dueMs: clock.monotonicMs() + hierarchyMs }
    hierarchy.entries = await detectHierarchy(detection)
    publish(detected, hierarchy.entries)
  }

  const start = (): void => {
    dueMs = clock.monotonicMs() + surveyMs
    listed = Promise.withResolvers()
    void listed.promise.then(first.resolve)
    const deadline = clock.after(firstWaitMs, () => first.resolve())
    running = detect()
      .catch((error: unknown) => {
        if (stopping.signal.aborted) return
        logger.warn("cannot detect the site's modules and software", { error: messageOf(error) })
      })
      .finally(() => {
        running = undefined
        deadline.stop()
        listed.resolve()
        if (dueMs === -Infinity && !stopping.signal.aborted) start()
      })
  }

  const startIfDue = (): void => {
    if (!running && clock.monotonicMs() >= dueMs && !stopping.signal.aborted) start()
  }

  return {
    async read(capacity) {
      startIfDue()
      await first.promise
      return withOverrides(parts, platform, capacity)
    },
    async readDetected(capacity) {
      startIfDue()
      await listed.promise
      return withOverrides(parts, platform, capacity)
    },
    expire() {
      dueMs = hierarchy.dueMs = -Infinity
    },
    async stop() {
      stopping.abort(new Error('the daemon is stopping'))
      // A poll may still call `read`, which no longer starts a detection.
      first.resolve()
      listed.resolve()
      await running
    },
  }
}

function withOverrides(
  { current, facts }: Parts,
  platform: OwnPlatform | undefined,
  capacity: Capacity,
): OwnPlatform | undefined {
  const { login } = traitsOf(current.config.scheduler.kind)
  const { nodeFeatures = [] } = capacity
  const { modules_file: file, node_names: _, ...overrides } = current.config.platform
  const configured = Object.entries(overrides).filter(([, value]) => value !== undefined)
  // The hosts behind a gateway are unknown, which is not the same as having no modules.
  if (login === 'none' && file === undefined && configured.length === 0) return undefined
  const has = new Set([...(platform?.cpu_features ?? []), ...nodeFeatures.map(cpuFeatureNamed)])
  const features = cpuFeatureNames.filter((name) => has.has(name))
  const own = {
    software: [],
    ...platform,
    ...(features.length > 0 && { cpu_features: features }),
    ...Object.fromEntries(configured),
  }
  return facts.publish(own, capacity)
}
