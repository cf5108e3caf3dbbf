// The configuration of a running daemon, as of the last successful reload.

import type { Self } from '../../protocol/machine/model/tables.ts'
import { Listeners } from '../system/listeners.ts'
import type { Config } from './config.ts'

export class CurrentConfig {
  config: Config
  /** The state machine's view of the configuration. */
  self: Self
  /** Keys that have changed since startup and take effect only after a restart. */
  restartKeys: readonly string[] = []
  readonly reloaded = new Listeners()

  constructor(config: Config, self: Self) {
    this.config = config
    this.self = self
  }

  update(config: Config, restartKeys: readonly string[], self: Self): void {
    // Only a restart changes the other keys of this section.
    const { keepResultsSeconds, shareBytesMax } = config.staging
    this.config = {
      ...config,
      staging: { ...this.config.staging, keepResultsSeconds, shareBytesMax },
    }
    this.restartKeys = restartKeys
    this.self = self
    this.reloaded.notify()
  }
}
