// Runs scripts from one Slurm site at another, through overflow or the batch commands.

import { assert } from '../../harness.ts'
import type { CampusSite, SiteOptions } from '../campus.ts'
import { slurmDirectory } from './overflow-site.ts'

/** Slurm delays a requeued job until its credential has expired. */
export const promptRequeue = `AuthInfo=socket=${slurmDirectory}/munge/socket,cred_expire=10`

/** Returns the options of a home whose job IDs are like no other number, and unknown to its hosts. */
export function homeFrom(firstId: number, ...configuration: string[]): SiteOptions {
  return { slurm: { configuration: [promptRequeue, `FirstJobId=${firstId}`, ...configuration] } }
}

export interface Trial {
  readonly home: CampusSite
  readonly host: CampusSite
  /** `plain` runs at the home. */
  readonly way: 'plain' | 'overflow' | 'batch'
  readonly cwd: string
  /** The arguments of sbatch. */
  readonly args?: string
  readonly env?: Readonly<Record<string, string>>
}

/** Returns the job's ID, its output with `ID` in its place, and its comment. */
export async function runScript(
  { home, host, way, cwd, args = 'job.sh', env = {} }: Trial,
  script: string,
  path = `${cwd}/job.sh`,
): Promise<{ id: string; out: string; comment: string }> {
  const ada = home.user('ada')
  ada.write(
    path,
    `#!/bin/bash -e\n#SBATCH -t 5 --mem 500M\n#GRID --sites ${host.name}\n${script}\n`,
  )
  const partition = { plain: '-p main', overflow: '-p grid', batch: '' }[way]
  const { code, out, err } = await ada.attempt(
    `mkdir -p ${cwd}; cd ${cwd}; sbatch -W --parsable -o ${way}.%j ${partition} ${args}`,
    { env, ...(way === 'batch' && { compat: 'slurm' }) },
  )
  const id = out.trim()
  const output = await ada.attempt(`cat ${cwd}/${way}.*; rm ${cwd}/${way}.*`)
  assert.equal(code, 0, err + output.out)
  const comment = way === 'overflow' ? await ada.run(`squeue -h -t all -j ${id} -o %k`) : ''
  return { id, out: output.out.replaceAll(new RegExp(`(?<![\\w-])${id}\\b`, 'g'), 'ID'), comment }
}

/** Runs steps on two nodes. */
export async function assertSteps(trial: Trial, notes = ''): Promise<void> {
  const { out, comment } = await runScript(
    trial,
    `#SBATCH -N 2 -J steps
echo "$SLURM_JOB_ID $SLURM_JOBID $SLURM_JOB_NAME $GRIDNODE_SITE"
srun sh -c 'echo "$(hostname) $SLURM_JOB_NAME $PWD"' | sort
/usr/bin/srun -N 1 -n 1 -w n2 hostname
mpirun hostname | sort`,
  )
  const step = `steps /home/ada/${trial.cwd}`
  assert.equal(
    out,
    `ID ID steps ${trial.host.name}\nn1 ${step}\nn2 ${step}\nn2\nn1\nn2\n${notes}`,
    comment,
  )
}
