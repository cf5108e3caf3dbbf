// Runs cases of the differential test at a Slurm home, through gridnode's sbatch and through Slurm's
// own. No difference is accepted, not even a reported one.
// group: native-slurm

import { mkdirSync } from 'node:fs'
import type { JobDetail } from '../../../protocol/api/jobs.ts'
import { singleQuoted } from '../../../protocol/base/shell-word.ts'
import { caseText, operationsOf, submittedScript, type Case } from '../../differential/case.ts'
import { generateCase, seedsWhere } from '../../differential/generate.ts'
import { restrictedIn } from '../../differential/session.ts'
import { differingPaths, readTree, writeTree } from '../../differential/tree.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { seed } from '../../seed.ts'
import type { CampusSite } from '../campus.ts'
import { shellWait } from './batches.ts'
import { atFullSlurm, slurmCampus } from './campuses.ts'
import { hasEnded } from './native-site.ts'

const t = suite('campus: the differential test at a Slurm home')
const kinds = ['unsent', 'outside', 'ignored', 'name', 'limit', 'mode', 'shared']
const casesPerKind = 2

/** The order of an array's tasks must be the same in both runs. */
function submission({ jobs, isLiteral }: Case, sbatch: string): string {
  const lines = jobs.map((job, at) => {
    const array = job.tasks > 1 ? `--array=1-${job.tasks}%1` : ''
    const after = at > 0 ? '--dependency=afterany:$id' : ''
    const wrap = singleQuoted(submittedScript(job, isLiteral))
    return `id=$(${sbatch} --parsable --mem=100 -o .output-${at}-%a ${array} ${after} --wrap=${wrap})`
  })
  return lines.join(' &&\n')
}

function seedsOf(count: number, isSelected: (one: Case) => boolean): number[] {
  const matching = seedsWhere(seed, isSelected)
  return Array.from({ length: count }, () => matching.next().value!)
}

const has = (one: Case, kind: string) => operationsOf(one).some(({ obstacle }) => obstacle === kind)
const jobsOf = (site: CampusSite, user: string) =>
  site.client.get<JobDetail[]>(`/v1/jobs?state=all&limit=1000&user=${user}`)

/** Submits each case with both commands, and returns the function that compares them. */
async function submitBoth(
  site: CampusSite,
  owner: string,
  seeds: ReadonlySet<number>,
  options = '',
) {
  const user = site.user(owner)
  const sides = { plain: '/usr/bin/sbatch', grid: `${options} sbatch` }
  const pathsOf = (one: number) =>
    Object.keys(sides).map((side) => user.path(`cases/${side}/${one}`))
  for (const one of seeds) {
    for (const path of pathsOf(one)) {
      mkdirSync(path, { recursive: true })
      writeTree(path, generateCase(one).files)
    }
  }
  await site.user('root').run(`chown -hR ${owner}: ${user.home}/cases; chmod 700 ${user.home}`)
  for (const one of seeds) {
    const top = `${pathsOf(one)[1]}/project/run`
    const entries = restrictedIn(top).map(
      (path) => `.${path.slice(top.length).replaceAll(':', '${COLON}')}`,
    )
    const shared = `export COLON=: GRIDNODE_SHARE=${singleQuoted(entries.join(':'))}`
    const script = Object.entries(sides).map(
      ([side, sbatch]) =>
        `cd ~/cases/${side}/${one}/project/run && ${submission(generateCase(one), sbatch)}`,
    )
    await user.run([shared, ...script].join(' &&\n'), { compat: 'slurm' })
  }
  return async () => {
    await user.run(shellWait('[ -z "$(squeue -h --me)" ]'))
    for (const one of seeds) {
      const [plain, grid] = pathsOf(one).map((path) => readTree(path))
      // Messages name the job's script, whose path differs.
      const differing = differingPaths(plain!, grid!).filter((path) => {
        const [a, b] = [plain, grid].map((tree) =>
          JSON.stringify(tree!.get(path))?.replaceAll(/[\w./-]*\/(slurm_)?script: /g, ''),
        )
        return a !== b
      })
      assert.equal(differing, [], `seed ${one}\n${caseText(generateCase(one))}`)
    }
  }
}

t(
  'at an idle home, each case leaves the same files and output as under plain Slurm',
  async (ctx) => {
    const campus = await slurmCampus()
    const [site, owner] = [campus.site('slurm'), campus.newUser(ctx)]
    const seeds = new Set(kinds.flatMap((kind) => seedsOf(casesPerKind, (one) => has(one, kind))))
    await (
      await submitBoth(site, owner, seeds, 'GRIDNODE_BATCH_OPTIONS=--sites=home')
    )()
    const jobs = await jobsOf(site, owner)
    assert.ok(jobs.length >= seeds.size && jobs.every(({ native }) => native))
  },
)

atFullSlurm(
  t,
  '[MISS-2] at a full home, so do the cases that leave, also with an input that is not sent',
  async ({ campus, owner, empty }) => {
    const isSingle = ({ jobs }: Case) => jobs.length === 1 && jobs[0]!.tasks === 1
    const isPlain = (one: Case) => isSingle(one) && !kinds.some((kind) => has(one, kind))
    const unsent = seedsOf(
      casesPerKind,
      (one) => isSingle(one) && !one.isLiteral && has(one, 'unsent'),
    )
    const seeds = new Set([...unsent, ...seedsOf(casesPerKind, isPlain)])
    const site = campus.site('slurm')
    const compare = await submitBoth(site, owner, seeds)
    const jobs = (await eventually(async () => {
      const all = await jobsOf(site, owner)
      const isSettled = all.every((one) => hasEnded(one) || one.native!.staysBecause)
      return all.length === seeds.size && isSettled && all
    })) as JobDetail[]
    const returned = jobs.filter(({ native }) => native!.staysBecause?.startsWith('at embedded'))
    assert.equal([returned.length, jobs.filter(hasEnded).length], [unsent.length, unsent.length])
    await empty()
    await compare()
  },
)
