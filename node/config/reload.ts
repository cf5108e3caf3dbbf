// Implements `gridnode admin reload`, which rereads the config of a running daemon. An invalid config is
// reported and changes nothing. Otherwise reloadable keys are applied, and keys that require a
// restart are listed.

import { ok, refuse, type Outcome } from '../../protocol/base/outcome.ts'
import type { Self } from '../../protocol/machine/model/tables.ts'
import type { Loop } from '../loop/loop.ts'
import { messageOf } from '../system/failure.ts'
import type { Logger } from '../system/logger.ts'
import { configChanges, type ConfigChanges } from './changes.ts'
import { loadConfig, type Config } from './config.ts'
import { settingsOf } from './settings.ts'

interface Reloading {
  readonly path: string
  readonly self: Self
  readonly loop: Loop
  readonly logger: Logger
  /** Returns the reason why an otherwise valid config cannot be used here, or undefined. */
  refusal(config: Config): string | undefined
  /**
   * Applies the new config to components outside the loop. Changes to `restartKeys` are not in
   * effect.
   */
  apply(config: Config, restartKeys: readonly string[], self: Self): void
}

interface Reloaded extends ConfigChanges {
  /** Site-provided programs that were restarted. */
  readonly programs?: readonly string[]
}

export type Reload = () => Outcome<Reloaded, { readonly detail: string }>

/** Creates the reload function. `text` is the config with which the daemon started. */
export function openReload(parts: Reloading, text: string): Reload {
  const { path, self, loop, logger, refusal, apply } = parts
  let last = text
  const reload: Reload = () => {
    try {
      const { config, text: next } = loadConfig(path)
      const why = refusal(config)
      if (why !== undefined) return refuse({ detail: why })
      if (config.site.name !== self.site) {
        return refuse({ detail: `a site cannot be renamed; set site.name back to ${self.site}` })
      }
      const { live } = configChanges(last, next)
      // Keys that await a restart are reported on every reload.
      const { restart } = configChanges(text, next)
      last = next
      const now = { ...self, ...settingsOf(config) }
      loop.configure(now)
      apply(config, restart, now)
      const { bidder } = config
      return ok({ live, restart, ...(bidder !== '' && { programs: [bidder] }) })
    } catch (error) {
      return refuse({ detail: messageOf(error) })
    }
  }
  return () => {
    const done = reload()
    if (done.ok) logger.info('config reloaded', { ...done.value })
    else logger.error('invalid config; the previous config remains in effect', { ...done.refusal })
    return done
  }
}
