// Runs cases of the differential test at an idle Slurm home, through gridnode's sbatch and through
// Slurm's own. No difference is accepted, not even a known or a reported one.

import { mkdirSync } from 'node:fs'
import { singleQuoted } from '../../../protocol/base/shell-word.ts'
import { caseText, operationsOf, submittedScript, type Case } from '../../differential/case.ts'
import { generateCase, seedsWhere } from '../../differential/generate.ts'
import { differingPaths, readTree, writeTree } from '../../differential/tree.ts'
import { assert, eventually, isQuick, suite } from '../../harness.ts'
import { seed } from '../../seed.ts'
import { openCampus } from '../campus.ts'
import { inPlace } from './native-site.ts'

const t = suite('campus: the differential test at an idle home')
const kinds = [
  'coordination',
  'unsent input',
  'outside',
  'ignored',
  'name',
  'limit',
  'mode',
  'shared',
]
const casesPerKind = isQuick ? 1 : 5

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

t('each case leaves the same files and output as under plain Slurm', async (ctx) => {
  const campus = await openCampus(ctx, { sites: { slurm: {} }, set: inPlace })
  const [ada, root] = ['ada', 'root'].map((name) => campus.site('slurm').user(name))
  const seeds = new Set(
    kinds.flatMap((kind) => {
      const matching = seedsWhere(seed, (one) =>
        operationsOf(one).some(({ known, obstacle }) => (known?.kind ?? obstacle) === kind),
      )
      return Array.from({ length: casesPerKind }, () => matching.next().value!)
    }),
  )
  const sides = { plain: '/usr/bin/sbatch', grid: 'sbatch' }
  for (const one of seeds) {
    for (const side of Object.keys(sides)) {
      mkdirSync(ada!.path(`${side}/${one}`), { recursive: true })
      writeTree(ada!.path(`${side}/${one}`), generateCase(one).files)
    }
  }
  await root!.run(`chown -hR ada: ${ada!.home}/plain ${ada!.home}/grid; chmod 700 ${ada!.home}`)
  for (const one of seeds) {
    const script = Object.entries(sides).map(
      ([side, sbatch]) =>
        `cd ~/${side}/${one}/project/run && ${submission(generateCase(one), sbatch)}`,
    )
    await ada!.run(script.join(' &&\n'), { compat: 'slurm' })
  }
  await eventually(async () => (await ada!.run('squeue -h --me')) === '')
  for (const one of seeds) {
    const [plain, grid] = Object.keys(sides).map((side) => readTree(ada!.path(`${side}/${one}`)))
    // Messages name the job's script, whose path has the job's ID.
    const differing = differingPaths(plain!, grid!).filter((path) => {
      const [a, b] = [plain, grid].map((tree) =>
        JSON.stringify(tree!.get(path))?.replaceAll(/job\d+/g, ''),
      )
      return a !== b
    })
    assert.equal(differing, [], `seed ${one}\n${caseText(generateCase(one))}`)
  }
  const jobs = await campus
    .site('slurm')
    .client.get<{ native?: object }[]>('/v1/jobs?state=all&limit=1000')
  assert.ok(jobs.length >= seeds.size && jobs.every(({ native }) => native))
})
