// Submits and lists jobs with Slurm's own commands, for the drill, the benchmark and the clients.

import type { CampusSite } from '../campus.ts'

export interface NativeJob {
  /** Each array task has its own. */
  readonly id: string
  readonly user: string
  readonly name: string
  readonly state: string
  readonly reason: string
  readonly partition: string
  readonly comment: string
}

/** A PATH with Slurm's commands and without `gridnode`. */
export const plainPath = '/usr/bin:/bin'

/** Includes finished jobs until `MinJobAge`. */
export async function nativeJobs(site: CampusSite): Promise<NativeJob[]> {
  const text = await site.user('root').run('squeue -h -r -t all -S i -o "%A|%u|%j|%T|%r|%P|%k"')
  return text
    .split('\n')
    .slice(0, -1)
    .map((line) => {
      const [id = '', user = '', name = '', state = '', reason = '', partition = '', ...rest] =
        line.split('|')
      return { id, user, name, state, reason, partition, comment: rest.join('|') }
    })
}

export function isActive({ state }: NativeJob): boolean {
  return ['PENDING', 'CONFIGURING', 'RUNNING', 'COMPLETING'].includes(state)
}

export function hasReturned({ comment }: NativeJob): boolean {
  return /gridnode: (returned|it stays at home)/.test(comment)
}

/** Occupies the partition `main` with a job of root, and returns the function that frees it. */
export async function occupyMain(site: CampusSite): Promise<() => Promise<void>> {
  const root = site.user('root')
  const id = await root.run(`set -e
    id=$(sbatch --parsable -p main -N2 --exclusive -t 600 -o /dev/null --wrap 'exec sleep 10h')
    until [[ $(squeue -h -j $id -t R) ]]; do sleep 0.2; done; echo $id`)
  return async () => {
    await root.run(`scancel -Q ${id}`)
  }
}
