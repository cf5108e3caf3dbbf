// Fuzzes the listings from which the limits of Slurm's partitions, QOS and associations are read.

import { parseNodes } from '../../../node/scheduler/slurm/capacity.ts'
import { withPolicy } from '../../../node/scheduler/slurm/policy.ts'
import {
  associationFields,
  fieldsOf,
  parseRecords,
  qosFields,
} from '../../../node/scheduler/slurm/settings.ts'
import { requireThat } from '../require-that.ts'
import type { Target } from '../target.ts'

const [queue] = parseNodes('n1|main*|idle|0/8/0/8|1000|0|1:00:00|\n')!.queues

export const slurmPolicyTarget: Target = {
  name: 'the limits of Slurm',
  cost: 1,
  seeds: () => [
    'PartitionName=main QoS=gpu MinNodes=2 MaxNodes=4 MaxMemPerNode=500 DefMemPerCPU=100\n' +
      'gpu|OverPartQOS|02:00:00|cpu=4,mem=2G|mem=1500M|cpu=100|5|gres/gpu=1|node=2||3|\n' +
      'grid|job||gpu,normal|gpu|1-00:00:00|cpu=2||||4\n',
  ],
  check(input) {
    const settings = {
      config: 'AccountingStorageEnforce = limits',
      partitions: input.split('\n', 100).map(fieldsOf),
      qos: parseRecords(input, qosFields),
      associations: parseRecords(input, associationFields),
    }
    const {
      limits = [],
      running = {},
      coresPerNodeMax,
    } = withPolicy(queue!, settings, { hasDefaultMemory: true })
    const values = [
      ...limits.map(({ min, max }) => min ?? max),
      ...Object.values(running),
      coresPerNodeMax,
    ]
    requireThat(
      values.every((one) => Number.isSafeInteger(one) && one! >= 0),
      `limits: ${values.join()}`,
    )
  },
}
