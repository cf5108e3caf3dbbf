// `gridnode reload`: the config is read again while the node runs. What is wrong with it is said
// and changes nothing; what can count at once does, the rest is named.

import { ok, refuse, type Outcome } from '../../protocol/base/outcome.ts'
import type { Self } from '../../protocol/machine/model/tables.ts'
import type { Loop } from '../loop/loop.ts'
import { messageOf } from '../system/failure.ts'
import type { Logger } from '../system/logger.ts'
import { configChanges, type ConfigChanges } from './changes.ts'
import { localMachine, parseConfig, readText, type Config } from './config.ts'
import { settingsOf } from './settings.ts'

export interface Reloading {
  readonly path: string
  readonly self: Self
  readonly loop: Loop
  readonly logger: Logger
  /** Why a config that is right by itself does not do here; undefined when it does. */
  refusal(config: Config): string | undefined
  /** It counts now, also for what is no part of the loop; but for these keys. */
  taken(config: Config, restartKeys: readonly string[], self: Self): void
}

export interface Reloaded extends ConfigChanges {
  /** Programs of the site's own, which were started anew. */
  readonly programs?: readonly string[]
}

export type Reload = () => Outcome<Reloaded, { readonly detail: string }>

/** `text` is what the node was started with. */
export function openReload(parts: Reloading, text: string): Reload {
  const { path, self, loop, logger, refusal, taken } = parts
  let last = text
  const reload: Reload = () => {
    try {
      const next = readText(path)
      const config = parseConfig(next, path, localMachine())
      const why = refusal(config)
      if (why !== undefined) return refuse({ detail: why })
      if (config.site.name !== self.site) {
        return refuse({ detail: `a site keeps its name: set site.name back to ${self.site}` })
      }
      const { live } = configChanges(last, next)
      // What waits for a start is told again each time.
      const { restart } = configChanges(text, next)
      last = next
      const now = { ...self, ...settingsOf(config) }
      loop.configure(now)
      taken(config, restart, now)
      const { bidder } = config.market
      return ok({ live, restart, ...(bidder !== '' && { programs: [bidder] }) })
    } catch (error) {
      return refuse({ detail: messageOf(error) })
    }
  }
  return () => {
    const done = reload()
    if (done.ok) logger.info('the config was read again', { ...done.value })
    else logger.error('the config has a fault; the old one goes on', { ...done.refusal })
    return done
  }
}
