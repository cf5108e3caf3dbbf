// Runs a map and a reduce across two sites through the batch commands. Uses task directories in
// Nextflow's layout, and released clients if `run` in this directory has installed them.

import { spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { follow, place as openPlace, run, siteFor, type Place } from '../../e2e/batch-place.ts'
import { openFederation, type Federation } from '../../e2e/federation.ts'
import { program } from '../../e2e/site.ts'
import { assert, eventually, suite } from '../../harness.ts'

const t = suite('workflow tools that submit batch jobs')
/** The installation directory of the clients. */
const installed = process.env['GRIDNODE_TEST_CLIENTS']
let federation: Federation
let folder = ''
/** Debian's interpreter, which has the Debian packages. */
const python = '/usr/bin/python3'

t.before(async (ctx) => {
  if (spawnSync('bwrap', ['--version']).status !== 0) {
    if (process.env['CI']) throw new Error('needs bwrap: apt install bubblewrap')
    ctx.skip('needs bwrap')
  }
  folder = ctx.tmp()
  federation = await openFederation(ctx, {
    // Each site has one core, so two concurrent jobs run at different sites.
    sites: ['a', 'b'].map((name) => ({ name: `${name}.example`, cores: 1 })),
    set: {
      'scheduler.sandbox': '"bubblewrap"',
      'tariff.core_hour': '"1 cr"',
      ...(installed && { 'scheduler.sandbox_paths': JSON.stringify([installed]) }),
    },
  })
})

function place(name: string): Place {
  const at = openPlace(folder, name, { node: federation.sites[0]!.directory, flavour: 'slurm' })
  const [bin = '', ...rest] = (at.env['PATH'] ?? '').split(delimiter)
  const path = installed ? [bin, join(installed, 'bin'), ...rest] : [bin, ...rest]
  return { ...at, env: { ...at.env, PATH: path.join(delimiter) } }
}

/** Writes a task directory as Nextflow does: its script links the inputs by absolute paths. */
function task(top: Place, name: string, inputs: readonly string[], command: string): Place {
  const directory = join(top.directory, 'work', name)
  mkdirSync(directory, { recursive: true })
  writeFileSync(join(directory, '.command.sh'), `#!/bin/bash -ue\n${command}\n`)
  writeFileSync(
    join(directory, '.command.run'),
    `#!/bin/bash
#SBATCH -J nf-${name.slice(0, 2)}
#SBATCH -o ${directory}/.command.log
#SBATCH --no-requeue
cd ${directory}
touch .command.begin
${inputs.map((path) => `ln -s ${path} ${path.replace(/.*\//, '')}`).join('\n')}
/bin/bash -ue ${directory}/.command.sh >.command.out 2>.command.err
printf $? >.exitcode
`,
  )
  return { directory, env: top.env }
}

t(
  'Nextflow tasks run at two sites with inputs that are symlinks into the directories of other tasks',
  async () => {
    const top = place('nextflow')
    writeFileSync(join(top.directory, 'in.txt'), 'a\nb\n')
    const input = join(top.directory, 'in.txt')
    const at = (here: Place, site: string): Place => ({
      ...here,
      env: {
        ...here.env,
        GRIDNODE_BATCH_OPTIONS: `${here.env['GRIDNODE_BATCH_OPTIONS']} --sites=${site}.example`,
      },
    })
    const finish = async (here: Place): Promise<void> => {
      const file = join(here.directory, '.exitcode')
      const code = await eventually(() => readFileSync(file, 'utf8'))
      assert.equal([code, readFileSync(join(here.directory, '.command.err'), 'utf8')], ['0', ''])
    }
    const parts = ['a', 'b'].map((site, number) =>
      task(
        top,
        `${site}1/0f3c${site}`,
        [input],
        `sed -n ${number + 1}p in.txt | tr a-z A-Z >part.${site}; echo $GRIDNODE_SITE >site.${site}`,
      ),
    )
    for (const [number, part] of parts.entries()) {
      run(at(part, ['a', 'b'][number]!), ['sbatch', '.command.run'])
    }
    for (const part of parts) await finish(part)
    const made = parts.flatMap(({ directory }, number) =>
      ['part', 'site'].map((name) => join(directory, `${name}.${['a', 'b'][number]}`)),
    )
    const sum = task(top, 'c1/77aa', made, 'cat part.* site.* >sum')
    run(at(sum, 'b'), ['sbatch', '.command.run'])
    await finish(sum)
    assert.equal(readFileSync(join(sum.directory, 'sum'), 'utf8'), 'A\nB\na.example\nb.example\n')
  },
  { timeoutSeconds: 900 },
)

const toilOptions = [
  'file:store',
  '--batchSystem',
  'slurm',
  '--statePollingWait',
  '1',
  '--retryCount',
  '0',
]

t(
  'a DRMAA client runs an array and a reduce job, and holds and terminates a job',
  async (ctx) => {
    // The module cannot be imported without a library.
    const look = 'import importlib.util, sys; sys.exit(importlib.util.find_spec("drmaa") is None)'
    if (spawnSync(python, ['-c', look]).status !== 0) {
      if (process.env['CI']) throw new Error('needs python3-drmaa: apt install python3-drmaa')
      ctx.skip('needs python3-drmaa')
    }
    const here = place('drmaa')
    const library = join(folder, 'drmaa-bin')
    const site = siteFor(folder, federation.sites[0]!.directory)
    run(here, [program, 'compat', '--dir', site, '--drmaa', library])
    const env = { ...here.env, DRMAA_LIBRARY_PATH: join(library, 'libdrmaa.so') }
    const flow = join(import.meta.dirname, 'drmaa-session.py')
    const ran = await follow({ ...here, env }, [python, flow])
    assert.equal(
      [ran.out.split('\n'), ran.code],
      [
        [
          'version 1.0 gridnode',
          'state True',
          `ends [${Array.from({ length: 4 }, () => '(True, 0, False)').join(', ')}]`,
          "words {'a b%\\n'}",
          'sites a.example b.example',
          'total 30',
          'reduce True 7 7.0',
          'held user_on_hold',
          'it runs',
          'ended True False True SIGTERM',
          'refused DeniedByDrmException code 17: sbatch: error: --no-such: unknown option',
          'refused InvalidJobException code 18: job 4711 not found',
          'refused InvalidAttributeValueException code 14: ' +
            "drmaa_remote_command: expected a command, got ''",
          '',
        ],
        0,
      ],
      ran.err.slice(-3_000),
    )
  },
  { timeoutSeconds: 600 },
)

if (installed) {
  for (const [name, options] of Object.entries({
    submitit: [],
    dask: [],
    parsl: [],
    toil: toilOptions,
  })) {
    t(
      `${name} completes a map-reduce workflow across two sites`,
      async () => {
        const here = place(name)
        // Under its own name, the script would shadow the client's module.
        writeFileSync(
          join(here.directory, 'flow.py'),
          readFileSync(join(import.meta.dirname, `${name}.py`)),
        )
        const ran = await follow(here, [join(installed, 'bin/python'), 'flow.py', ...options])
        assert.equal(ran.code, 0, `${ran.out.slice(-2_000)}${ran.err.slice(-6_000)}`)
        assert.match(ran.out, /^total 30$/m)
        assert.match(ran.out, /^sites a\.example b\.example$/m)
      },
      { timeoutSeconds: 600 },
    )
  }
}
