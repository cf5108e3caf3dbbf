// Simulates a daemon that is killed during a submission, at the driver level. Submits the job in
// its argument, and is killed by the submission command.

import { readFileSync } from 'node:fs'
import type { Submission } from '../../node/scheduler/driver.ts'
import { gridEngineDriver, type GridEngineConfig } from '../../node/scheduler/grid-engine/driver.ts'
import { htcondorDriver, type HtcondorConfig } from '../../node/scheduler/htcondor/driver.ts'
import { kubernetesDriver, type KubernetesConfig } from '../../node/scheduler/kubernetes/driver.ts'
import { slurmDriver, type SlurmConfig } from '../../node/scheduler/slurm/driver.ts'

export type Order = { readonly submission: Submission } & (
  | { readonly kind: 'slurm'; readonly config: SlurmConfig }
  | { readonly kind: 'grid-engine'; readonly config: GridEngineConfig }
  | { readonly kind: 'htcondor'; readonly config: HtcondorConfig }
  | { readonly kind: 'kubernetes'; readonly config: KubernetesConfig }
)

if (process.argv[2] !== undefined) {
  const order = JSON.parse(readFileSync(process.argv[2], 'utf8')) as Order
  const driver =
    order.kind === 'slurm'
      ? slurmDriver(order.config)
      : order.kind === 'htcondor'
        ? htcondorDriver(order.config)
        : order.kind === 'kubernetes'
          ? kubernetesDriver(order.config)
          : gridEngineDriver(order.config)
  await driver.start()
  await driver.submit(order.submission, new AbortController().signal)
  await driver.stop()
}
