// Submits a script in each way in which a job can leave its home, and reports where it ran and why.

import { eventually } from '../../harness.ts'
import type { Campus } from '../campus.ts'
import { hasEnded, nativeUser } from '../native/native-site.ts'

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
export function waysAt(campus: Campus, before = ':') {
  const site = campus.site('slurm')
  const enter = async (name: string, files: Files) => {
    const ada = nativeUser(campus, 'slurm', 'slurm')
    await ada.enter(name)
    for (const [path, text] of Object.entries(files)) ada.write(path, text)
    return { ...ada, files: () => ada.plain('grep -r "" . | sort') }
  }
  return {
    async plain(name: string, files: Files): Promise<string> {
      const ada = await enter(`${name}-plain`, files)
      await ada.plain(`${before}; sbatch -W -p main ${options} job.sh`)
      return ada.files()
    },

    async overflow(name: string, files: Files): Promise<Outcome> {
      const ada = await enter(`${name}-overflow`, files)
      const id = await ada.plain(`${before}; sbatch -p grid ${options} job.sh`)
      const show = () => ada.plain(`squeue -h -t all -j ${id} -O State:\\|,Partition:\\|,Comment:`)
      await eventually(async () => /^(COMPLETED|FAILED)/.test(await show()))
      const shown = await show()
      return { files: await ada.files(), shown, isAtHome: shown.includes('|main|') }
    },

    /** Keeps the home full until the job has left, or has a reason to stay. */
    async departing(name: string, files: Files): Promise<Outcome> {
      const ada = await enter(`${name}-departing`, files)
      const bob = site.user('bob')
      await bob.run("sbatch -p main -n 8 -o /dev/null --wrap 'sleep 900'")
      await eventually(() => bob.run('squeue -h -u bob -t running | grep .'))
      const id = await ada.run(`${before}; sbatch ${options} job.sh`)
      let shown: string
      try {
        await ada.until(id, (job) => hasEnded(job) || job.native?.staysBecause)
        shown = await ada.run(`gridnode status ${id}`)
      } finally {
        await bob.run('scancel -u bob')
      }
      const { taskRows } = await ada.until(id, hasEnded)
      await ada.run(`gridnode wait ${id}`)
      return { files: await ada.files(), shown, isAtHome: taskRows[0]!.site === site.name }
    },

    /** An option that only gridnode applies makes the job run in a copy. This one prefers the host. */
    async inCopy(name: string, files: Files): Promise<Outcome> {
      const ada = await enter(`${name}-copy`, files)
      const { out, err } = await ada.attempt(
        `${before}; GRIDNODE_BATCH_OPTIONS='--require cores_total>0 --rank=site!="${site.name}"?1:0' sbatch -W ${options} job.sh`,
      )
      if (!/^\d+\n$/.test(out)) throw new Error(err)
      const { taskRows } = await ada.status(out.trim())
      return { files: await ada.files(), shown: err, isAtHome: taskRows[0]!.site === site.name }
    },
  }
}
