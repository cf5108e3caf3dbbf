// Runs Snakemake, Cromwell, submitit and Toil with every job at another site, and compares their
// results with those of plain Slurm. All but Debian's Snakemake come from conda-forge, and are
// installed only in the user's home directory. The commands and settings are the recipes of
// docs/user/workflows.md.
// time limit: 3600 s

import { openCampus, type Campus } from '../campus/campus.ts'
import { assert, suite, type Context } from '../harness.ts'
import { programPath } from '../real/data/service.ts'
import { compare, hosts, openProject, receivedBytes } from './campus/compared.ts'
import { installPrefix, sciencePackages } from './campus/conda.ts'
import { recipe } from './campus/recipes.ts'

const t = suite('workflow managers')
let campus: Campus
t.before(async (ctx) => {
  campus = await openCampus(ctx)
})

/** Returns the command that puts the environment first in PATH. */
async function install(ctx: Context, name: string, packages: readonly string[]): Promise<string> {
  const ada = campus.site('slurm').user('ada')
  const prefix = `${ada.home}/envs/${name}`
  if (!ada.exists(prefix)) await installPrefix(ctx, ada, prefix, packages)
  return `export CONDA_PREFIX=${prefix} PATH=${prefix}/bin:$PATH`
}

const steps = 50

const snakemake = `${recipe('Snakemake', '--cluster')} --nocolor --retries 1`

const snakefile = `
SAMPLES, = glob_wildcards("data/{sample}.txt")
rule all:
    input: "results/total.txt"
rule double:
    input: "data/{sample}.txt"
    output: "results/doubled/{sample}.txt"
    log: "logs/{sample}.log"
    resources: attempt=lambda wildcards, attempt: attempt
    shell: "test {wildcards.sample}.{resources.attempt} != 2.1; expr 2 '*' $(cat {input}) >{output} 2>{log}"
rule total:
    input: expand("results/doubled/{sample}.txt", sample=SAMPLES)
    output: "results/total.txt"
    params: pause=config.get("pause", 0)
    shell: "echo adding; sleep {params.pause}; awk '{{ sum += $1 }} END {{ print sum }}' {input} >{output}"
`

t('Snakemake works with links to $SCRATCH, 50 steps, a retry, Ctrl-C and a rerun', async (ctx) => {
  programPath(ctx, 'snakemake')
  const script = `store=$SCRATCH/\${PWD##*/}; mkdir -p data $store/{raw,results}; ln -s $store/results .
    for n in $(seq ${steps}); do echo $n >$store/raw/$n.txt; ln -s $store/raw/$n.txt data/; done
    set -m; ${snakemake} --config pause=600 2>first.log & manager=$!
    until grep -qsx adding slurm-*.out; do kill -0 $manager; sleep 1; done
    kill -INT $manager; wait $manager || true
    while squeue -h -o %Z | grep -qx $PWD; do sleep 1; done
    test ! -e results/total.txt
    ${snakemake} --rerun-incomplete 2>second.log
    cat results/total.txt; grep -c '^Trying to restart' first.log; grep -c '^Submitted' second.log
    ls logs; cd $store; grep -r . results | sort`
  const cancel = recipe('Snakemake', '#!/bin/sh')
  const work = { name: 'snakemake', files: { Snakefile: snakefile, cancel } }
  const output = await compare(campus, work, script, ['sge'])
  assert.equal(output.split('\n', 3), [`${steps * (steps + 1)}`, '1', '1'])
})

t(
  'Snakemake: a step receives only its input file, not the other 20 GiB in the same directory',
  async (ctx) => {
    programPath(ctx, 'snakemake')
    const Snakefile = `
rule measure:
    input: "results/small.bam"
    output: "results/size.txt"
    shell: "test -s {input}; du -sm --apparent-size . | cut -f1 >{output}"
`
    const project = openProject(campus, { name: 'earlier', files: { Snakefile } }, 'embedded')
    const earlier = await receivedBytes(campus, 'embedded')
    const size = await project.run(`mkdir results
    for name in {1..20} small; do head -c 1M /dev/urandom >results/$name.bam; done
    truncate -s 1G results/{1..20}.bam; ${snakemake} 2>run.log; cat results/size.txt`)
    // The step sees the sizes of the files that it has not received.
    assert.ok(Number(size) > 20 * 1_024, size)
    const received = (await receivedBytes(campus, 'embedded')) - earlier
    assert.ok(received < 2 * 2 ** 20, `${received} bytes`)
    assert.equal(await project.run('ls results/*.bam | wc -l'), '21\n')
  },
)

const wdl = `version 1.0
task split {
  input { File reference  Int n }
  command <<<
    for i in $(seq 300); do echo $((i * ~{n})) >part_$i.txt; done
    cat ~{reference} >summary.txt
  >>>
  output { Array[File] parts = glob("part_*.txt")  File summary = "summary.txt" }
}
task gather {
  input { Array[File] parts  Array[File] summaries }
  command <<< xargs cat <~{write_lines(parts)} | awk '{ sum += $1 } END { print sum }'; cat ~{sep=" " summaries} | wc -l >>>
  output { Array[String] lines = read_lines(stdout()) }
}
workflow main {
  input { File reference }
  scatter (n in range(${steps})) { call split { input: reference = reference, n = n } }
  call gather { input: parts = split.parts[1], summaries = split.summary }
  output { Array[String] lines = gather.lines  Int count = length(flatten(split.parts)) }
}
`

for (const [links, host] of [
  ['hard-link', 'sge'],
  ['soft-link', 'embedded'],
] as const) {
  t(
    `Cromwell runs 50 steps of 300 outputs each with ${links} localization at ${host}`,
    async (ctx) => {
      // The steps do not need Cromwell's environment of 1 GiB, which is sent if it is active.
      await install(ctx, 'cromwell', ['cromwell'])
      const config = recipe('Cromwell', 'sbatch').replace('hard-link', links)
      const files = { 'main.wdl': wdl, 'slurm.conf': config }
      const command = recipe('Cromwell', 'slurm.conf').replace(
        'cromwell.jar',
        '$prefix/share/cromwell/cromwell.jar',
      )
      const script = `prefix=~/envs/cromwell; echo ACGT >$SCRATCH/reference.fa
      echo '{"main.reference": "'$SCRATCH'/reference.fa"}' >inputs.json
      $prefix/bin/${command} -m run.json >run.log 2>&1
      python3 -c 'import json; o = json.load(open("run.json"))["outputs"]; print(o["main.count"], *o["main.lines"])'`
      const output = await openProject(campus, { name: links, files }, host).run(script)
      assert.equal(output, `${steps * 300} 45150 ${steps}\n`)
    },
  )
}

const submititFiles = {
  'model.py': `import numpy
def square(n):
    return int(numpy.square(n))
`,
  'main.py': `import logging, time, model
${recipe('submitit', 'AutoExecutor')}
# The Slurm of the campus has no accounting, about which submitit warns.
logging.getLogger("submitit").setLevel(logging.ERROR)
parts = [job.result() for job in executor.map_array(model.square, [1, 2, 3, 4])]
print(parts, end=" ")
job = executor.submit(print, sum(parts))
job.result()
while "Exiting" not in job.stdout():
    time.sleep(1)
print(*filter(str.isdigit, job.stdout().splitlines()))
print("ZeroDivisionError" in str(executor.submit(divmod, 1, 0).exception()))
`,
}

t(
  'submitit runs from a conda environment, which a second run does not transfer again',
  async (ctx) => {
    const activate = await install(ctx, 'submitit', [...sciencePackages, 'submitit'])
    const work = { name: 'submitit', files: submititFiles }
    const script = `${activate}; python main.py`
    const expected = '[1, 4, 9, 16] 30\nTrue\n'
    assert.equal(await compare(campus, work, script), expected)
    for (const host of hosts) {
      const before = await receivedBytes(campus, host)
      assert.equal(await openProject(campus, work, host).run(script), expected)
      const bytes = (await receivedBytes(campus, host)) - before
      assert.ok(bytes < 2 ** 20, `${bytes} bytes`)
    }
  },
)

const cwl = (body: object): string => JSON.stringify({ cwlVersion: 'v1.2', ...body })
const tool = (body: object) => ({
  class: 'CommandLineTool',
  requirements: { ResourceRequirement: { ramMin: 300, tmpdirMin: 10, outdirMin: 10 } },
  ...body,
})
const toilFiles = {
  'scatter.cwl': cwl({
    class: 'Workflow',
    requirements: { ScatterFeatureRequirement: {} },
    inputs: { texts: 'File[]' },
    outputs: { merged: { type: 'File', outputSource: 'merge/merged' } },
    steps: {
      reverse: {
        scatter: 'text',
        in: { text: 'texts' },
        out: ['reversed'],
        run: tool({
          baseCommand: 'rev',
          inputs: { text: { type: 'File', inputBinding: {} } },
          outputs: { reversed: 'stdout' },
        }),
      },
      merge: {
        in: { parts: 'reverse/reversed' },
        out: ['merged'],
        run: tool({
          baseCommand: 'cat',
          stdout: 'merged.txt',
          inputs: { parts: { type: 'File[]', inputBinding: {} } },
          outputs: { merged: 'stdout' },
        }),
      },
    },
  }),
  'directory.cwl': cwl(
    tool({
      baseCommand: [
        'sh',
        '-c',
        'mkdir -p tree/sub; cat "$0" "$0.idx" >tree/sub/both; ls "$1" >tree/list',
      ],
      inputs: {
        indexed: { type: 'File', secondaryFiles: ['.idx'], inputBinding: { position: 1 } },
        all: { type: 'Directory', inputBinding: { position: 2 } },
      },
      outputs: { tree: { type: 'Directory', outputBinding: { glob: 'tree' } } },
    }),
  ),
}

t('Toil runs CWL workflows: scatter and gather, secondary files and directories', async (ctx) => {
  const activate = await install(ctx, 'toil', ['python=3.12', 'toil', 'cwltool'])
  // Toil cannot unpickle the classes of a compiled cwltool, whose sources are installed too.
  await campus.site('slurm').user('ada').run('find envs/toil/lib/*/*/cwltool -name "*.so" -delete')
  const toil = (args: string): string =>
    recipe('Toil', 'toil-cwl-runner').replace(
      '--jobStore store workflow.cwl',
      `--retryCount 0 --jobStore ${args} >>run.log 2>&1`,
    )
  const script = `${activate}; data=$SCRATCH/\${PWD##*/}; mkdir -p $data
    echo abc >$data/a; echo def >$data/b; echo 0 >$data/a.idx
    ${toil('store scatter.cwl --texts $data/a --texts $data/b')}
    ${toil('$data.store directory.cwl --indexed $data/a --all $data')}
    grep -r . out | sort`
  assert.equal(
    await compare(campus, { name: 'toil', files: toilFiles }, script),
    [
      'merged.txt:cba',
      'merged.txt:fed',
      'tree/list:a',
      'tree/list:a.idx',
      'tree/list:b',
      'tree/sub/both:0',
      'tree/sub/both:abc',
    ]
      .map((line) => `out/${line}\n`)
      .join(''),
  )
})
