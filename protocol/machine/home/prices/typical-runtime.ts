// Computes the typical task runtime from an owner's recent jobs with the same name.

import type { JobDocument } from '../../../rules/jobs/job.ts'
import type { Job } from '../../model/home-records.ts'
import type { Turn } from '../../model/turn.ts'

const tasksMin = 3n

function nameIfPlaced({ name, contracts }: Job): string | undefined {
  return contracts.length > 0 ? name : undefined
}

/**
 * Returns the mean runtime on the reference core, or undefined with fewer than three completed
 * tasks.
 */
export function typicalSeconds(
  { view }: Pick<Turn, 'view'>,
  { name, key }: Pick<JobDocument, 'name' | 'key'>,
): number | undefined {
  let [tasks, referenceMs] = [0n, 0n]
  for (const [id, job] of view.having('jobs', nameIfPlaced, name)) {
    if (view.get('jobNotes', id)?.document.key !== key) continue
    for (const one of job.contracts) {
      const contract = view.get('homeContracts', one)
      if (!contract) continue
      tasks += BigInt(contract.ran.tasks)
      referenceMs += (BigInt(contract.ran.ms) * BigInt(contract.speedPermille)) / 1_000n
    }
  }
  return tasks < tasksMin ? undefined : Number(referenceMs / tasks / 1_000n) + 1
}
