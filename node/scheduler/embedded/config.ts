// Defines the configuration of the embedded executor.

import type { IsolationConfig } from './isolation.ts'

export interface EmbeddedConfig extends IsolationConfig {
  /** Absolute path of a directory that only this executor uses. */
  readonly stateDirectory: string
  readonly cores: number
  readonly memoryBytes: number
  readonly walltimeSecondsMax: number
  /** Configured speed; it is not measured. 1000 is the federation's reference core. */
  readonly speedPermille: number
  /** Default: `default`. */
  readonly queue?: string
  /** Delay between SIGTERM and SIGKILL. Default: 10. */
  readonly graceSeconds?: number
  /** Maximum number of pending tasks. Default: 100,000. */
  readonly tasksQueuedMax?: number
  /** Interval between memory checks. Default: 1,000. */
  readonly sampleMs?: number
}

/** Returns the name of the executor's only queue. */
export function queueName(config: EmbeddedConfig): string {
  return config.queue ?? 'default'
}
