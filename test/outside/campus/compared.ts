// Runs the same workload of a user at the Slurm site twice: with the site's own commands, and with
// those of gridnode at another site. Each run has its own directory.

import type { Campus, Flavour, SiteId, User } from '../../campus/campus.ts'
import type { Ran } from '../../e2e/command.ts'
import { assert } from '../../harness.ts'

export interface Project {
  readonly user: User
  /** Relative to the home directory. */
  readonly directory: string
  attempt(script: string): Promise<Ran>
  /** Returns the standard output. The script must succeed, and gridnode must print no warning. */
  run(script: string): Promise<string>
}

export interface Work {
  readonly name: string
  readonly files: Readonly<Record<string, string>>
  readonly flavor?: Flavour
}

export const hosts = ['sge', 'embedded'] as const

/** Without `host`, the commands are those of the site's own Slurm. */
export function openProject(campus: Campus, work: Work, host?: SiteId): Project {
  const user = campus.site('slurm').user('ada')
  const directory = `${work.name}-${host ?? 'plain'}`
  for (const [path, text] of Object.entries(work.files)) user.write(`${directory}/${path}`, text)
  const remote = host && { compat: work.flavor ?? 'slurm', host: campus.site(host) }
  const attempt = (script: string) => user.attempt(script, { cwd: directory, ...remote })
  return {
    user,
    directory,
    attempt,
    async run(script) {
      const { code, out, err } = await attempt(`set -e\n${script}`)
      const logs = code === 0 ? '' : (await attempt('tail -n 20 *.out *.log *.[oe][0-9]*')).out
      assert.equal(code, 0, `${directory}: ${out}${err}${logs}`)
      assert.ok(!/(gridnode|sbatch|qsub): warning/.test(err), err)
      return out
    },
  }
}

/** Returns the output of `script`, which must be the same with plain Slurm and at each of `at`. */
export async function compare(
  campus: Campus,
  work: Work,
  script: string,
  at: readonly SiteId[] = hosts,
): Promise<string> {
  const runs = [undefined, ...at].map((host) => openProject(campus, work, host).run(script))
  await Promise.allSettled(runs)
  const [expected = '', ...outputs] = await Promise.all(runs)
  for (const [index, output] of outputs.entries()) assert.equal(output, expected, at[index])
  return expected
}

/** The bytes that a site has received from the others. */
export async function receivedBytes(campus: Campus, id: SiteId): Promise<number> {
  const sum = `awk 'NR > 2 && $1 != "lo:" { sum += $2 } END { printf "%.0f", sum }' /proc/net/dev`
  return Number(await campus.site(id).user('root').run(sum))
}
