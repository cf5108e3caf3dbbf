// Measures a Snakemake workflow of short steps on one Slurm cluster of the campus: submitted at
// another site through `gridnode compat`, and at the cluster itself with its shared file system.
// Each step reads two results of the previous stage.
//
//   GRIDNODE_BENCH_STAGES=10   the number of stages, of 20 steps each

import { openCampus, type User, type UserRunOptions } from '../campus/campus.ts'
import { assert } from '../harness.ts'
import { programPath } from '../real/data/service.ts'
import { benchContext } from './context.ts'
import { paired, seconds, timeFigure, type Figure } from './results.ts'

const stages = Number(process.env['GRIDNODE_BENCH_STAGES'] ?? 10)
const width = 20

/** With `--slurm`, Snakemake 7 checks three jobs in 100 seconds, which would hide any overhead. */
const command = `snakemake --cluster sbatch --jobs ${width}`

const snakefile = `
def previous(stage):
    if stage == 1:
        return "seed.txt"
    return lambda step: [f"results/{stage - 1}/{(int(step.n) + m) % ${width}}.txt" for m in (0, 1)]
rule all:
    input: expand("results/${stages}/{n}.txt", n=range(${width}))
for stage in range(1, ${stages + 1}):
    rule:
        name: "stage%d" % stage
        input: previous(stage)
        output: "results/%d/{n}.txt" % stage
        shell: "awk '{{ sum += $1 }} END {{ print sum }}' {input} >{output}"
`

export async function workflowFigures(): Promise<Figure[]> {
  const ctx = benchContext()
  try {
    programPath(ctx, 'snakemake')
    const nodes = Array.from({ length: width / 4 }, (_, at) => ({ name: `n${at + 1}`, cpus: 4 }))
    const campus = await openCampus(ctx, {
      set: { 'log.level': '"info"' },
      sites: {
        embedded: {},
        slurm: { rhel8: false, slurm: { nodes, scheduling: 'default', accounting: true } },
      },
    })
    const host = campus.site('slurm')
    const pairs = await paired(
      1,
      () => runWorkflow(campus.site('embedded').user('ada'), { compat: 'slurm', host }),
      () => runWorkflow(host.user('ada')),
    )
    const name = `${stages * width} Snakemake steps in ${stages} stages at another site (goal: 0.85)`
    return [timeFigure(name, 'plain Slurm', pairs)]
  } finally {
    await ctx.end()
  }
}

async function runWorkflow(user: User, options?: UserRunOptions): Promise<number> {
  const cwd = 'workflow'
  user.write(`${cwd}/Snakefile`, snakefile)
  user.write(`${cwd}/seed.txt`, '1\n')
  const duration = await seconds(async () => {
    await user.run(command, { ...options, cwd })
  })
  const results = await user.run(`cat results/${stages}/*`, { cwd })
  assert.equal(results, `${2 ** (stages - 1)}\n`.repeat(width))
  return duration
}
