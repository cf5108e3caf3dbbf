// The settings of the embedded executor.

import type { IsolationConfig } from './isolation.ts'

export interface EmbeddedConfig extends IsolationConfig {
  /** An absolute path. Only this executor uses it. */
  readonly stateDirectory: string
  readonly cores: number
  readonly memoryBytes: number
  readonly walltimeSecondsMax: number
  /** The configured speed, which is not measured; 1000 is the federation's reference core. */
  readonly speedPermille: number
  /** `default` when left out. */
  readonly queue?: string
  /** Between SIGTERM and SIGKILL; 10 when left out. */
  readonly graceSeconds?: number
  /** For each output stream of a task; the rest is dropped. 64 MiB when left out. */
  readonly outputBytesMax?: number
  /** The number of tasks that may wait; 100,000 when left out. */
  readonly tasksQueuedMax?: number
  /** How often memory and output are checked; 1,000 when left out. */
  readonly sampleMs?: number
}

/** Returns the name of the executor's only queue. */
export function queueName(config: EmbeddedConfig): string {
  return config.queue ?? 'default'
}
