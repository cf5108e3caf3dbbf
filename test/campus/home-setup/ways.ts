// Submits a script in each way in which a job can leave its home, and reports where it ran and why.

import { eventually } from '../../harness.ts'
import type { Campus } from '../campus.ts'
import { shellWait } from '../native/batches.ts'
import { hasEnded, workAt } from '../native/native-site.ts'

export type Files = Readonly<Record<string, string>>

export interface Outcome {
  /** The names and contents of the directory's files, except for the job's output. */
  readonly files: string
  /** What the user sees of the job: Slurm's comment, or gridnode's messages and status. */
  readonly shown: string
  readonly isAtHome: boolean
}

const options = '--parsable -t 2 --mem 100 -o /dev/null'

/** @param before commands of the submitting shell */
export function waysAt(campus: Campus, owner: string, before = ':') {
  const site = campus.site('slurm')
  const enter = async (name: string, files: Files) => {
    const user = await workAt({ campus, owner }, 'slurm', name)
    for (const [path, text] of Object.entries(files)) user.write(path, text)
    return { ...user, files: () => user.plain('grep -r "" . | sort') }
  }
  return {
    async plain(name: string, files: Files): Promise<string> {
      const user = await enter(`${name}-plain`, files)
      await user.plain(`${before}; sbatch -W -p main ${options} job.sh`)
      return user.files()
    },

    /** Returns what `gridnode quote` predicts for sbatch, in one line. It submits nothing. */
    async preview(name: string, files: Files): Promise<string> {
      const user = await enter(`${name}-preview`, files)
      return eventually(async () => {
        const { out, err } = await user.attempt(`${before}; gridnode quote --all job.sh`)
        const text = (out + err).replaceAll(/\s+/g, ' ').replace(/with gridnode submit.*/, '')
        return text.includes('no preview yet') ? undefined : text
      })
    },

    async overflow(name: string, files: Files): Promise<Outcome> {
      const user = await enter(`${name}-overflow`, files)
      const id = await user.plain(`${before}; sbatch -p grid ${options} job.sh`)
      const show = `squeue -h -t all -j ${id} -O State:\\|,Partition:\\|,Comment:`
      const shown = await user.waitFor(`${show} | grep -E '^(COMPLETED|FAILED)'`)
      return { files: await user.files(), shown, isAtHome: shown.includes('|main|') }
    },

    /** Keeps the home full until the job has left, or has a reason to stay. */
    async departing(name: string, files: Files): Promise<Outcome> {
      const user = await enter(`${name}-departing`, files)
      const bob = site.user('bob')
      const filler =
        await bob.run(`id=$(sbatch --parsable -p main -n 8 -o full.%j --wrap 'echo; exec sleep 900')
        ${shellWait('[ -s full.$id ]')}; echo $id`)
      const id = await user.run(`${before}; sbatch ${options} job.sh`)
      let shown: string
      try {
        await user.until(id, (job) => hasEnded(job) || job.native?.staysBecause)
        shown = await user.run(`gridnode status ${id}`)
      } finally {
        await bob.run(`scancel ${filler}`)
      }
      const { taskRows } = await user.until(id, hasEnded)
      await user.run(`gridnode wait ${id}`)
      return { files: await user.files(), shown, isAtHome: taskRows[0]!.site === site.name }
    },

    /** An option that only gridnode applies makes the job run in a copy. This one prefers the host. */
    async inCopy(name: string, files: Files): Promise<Outcome> {
      const user = await enter(`${name}-copy`, files)
      const { out, err } = await user.attempt(
        `${before}; GRIDNODE_BATCH_OPTIONS='--require cores_total>0 --rank=site!="${site.name}"?1:0' sbatch -W ${options} job.sh`,
      )
      if (!/^\d+\n$/.test(out)) throw new Error(err)
      const { taskRows } = await user.status(out.trim())
      return { files: await user.files(), shown: err, isAtHome: taskRows[0]!.site === site.name }
    },
  }
}
