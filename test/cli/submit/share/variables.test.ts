// Tests which of the submitter's variables a checked job gets.

import { writeFileSync } from 'node:fs'
import type { Terminal } from '../../../../cli/base/terminal.ts'
import { openRecords } from '../../../../cli/results/records.ts'
import {
  lackedAdditions,
  type JobUses,
} from '../../../../cli/submit/software/home-setup/added-uses.ts'
import type { SiteAdditions } from '../../../../cli/submit/software/home-setup/site-additions.ts'
import type { JobDocument } from '../../../../protocol/rules/jobs/job.ts'
import { assert, suite, type Context } from '../../../harness.ts'
import { condaEnvironment, type Layout } from '../software/software-bench.ts'
import { shareBench } from './share-bench.ts'

const t = suite('the variables of a checked job')

async function variableBench(ctx: Context, layout: Layout, env: Record<string, string>) {
  const bench = await shareBench(ctx, layout)
  for (const [name, value] of Object.entries(env)) bench.rig.env[name] = bench.absolute(value)
  const sentWith = async (script: string, ...options: readonly string[]) => {
    await bench.wrap(script, ...options)
    const { environment } = bench.rig.job().body as unknown as JobDocument
    return Object.keys(env).filter((name) => environment.some((one) => one.name === name))
  }
  return { ...bench, sentWith }
}

t(
  '[VAR-14] a job that mentions no variable gets only plain values, paths and settings',
  async (ctx) => {
    const plain = { DRY: 'true', STEPS: '20000', DEPLOY_KEY: '~/job/data.csv', OMP_PLACES: 'cores' }
    const { sentWith } = await variableBench(
      ctx,
      { '~/job/data.csv': 'a\n', '~/job/explore.R': 'Sys.getenv("LAB_PHRASE")' },
      {
        ...plain,
        POSIXLY_CORRECT: 'read by the C library',
        QUOTING_STYLE: 'shell',
        DB_PW: 'hunter',
        SLACK_WEBHOOK_URL: 'https://a.example/T0/B0',
        AZURE_STORAGE_CONNECTION_STRING: 'AccountName=a',
        PGCONN: 'host=db password=hunter',
        LAB_PHRASE: 'open sesame',
        CARD_NUMBER: '4111111111111111',
        OLDPWD: '~/',
      },
    )
    assert.equal(await sentWith('wc -l data.csv'), [...Object.keys(plain), 'POSIXLY_CORRECT'])
    assert.ok((await sentWith('ls')).includes('QUOTING_STYLE'))
  },
)

t(
  '[VAR-14] a job gets the variables that its programs and their libraries mention',
  async (ctx) => {
    const library = '~/env/lib/python3.12/site-packages/lab.py'
    const { sentWith, absolute } = await variableBench(
      ctx,
      {
        ...condaEnvironment('~/env'),
        [library]: 'ref_build: str\nenv_prefix = "lab_"',
        '~/job/run.py': 'import helper',
        '~/job/helper.py': 'getenv("SAMPLE_SET")',
      },
      { REF_BUILD: 'hg38', LAB_MODE: 'fast', SAMPLE_SET: 'pilot', ZEBRA_KIND: 'plains' },
    )
    const script = '~/env/bin/python run.py'
    assert.equal(await sentWith(script), ['REF_BUILD', 'LAB_MODE', 'SAMPLE_SET'])
    writeFileSync(absolute(library), 'ZEBRA_KIND')
    assert.equal(await sentWith(script), ['SAMPLE_SET', 'ZEBRA_KIND'])
  },
)

t('[VAR-14] a script that mentions a secret must name it or unset it', async (ctx) => {
  const { sentWith, call } = await variableBench(ctx, {}, { DB_PW: 'hunter' })
  const { code, err } = await call('sbatch', '--wrap', 'echo $DB_PW; unset DB_PW')
  assert.ok(code !== 0)
  assert.match(
    err,
    "add '#SBATCH --export=ALL,DB_PW'; if the job does not need it, make 'unset DB_PW'",
  )
  assert.equal(await sentWith('echo $DB_PW', '--export=ALL,DB_PW'), ['DB_PW'])
  assert.equal(await sentWith('unset DB_PW; echo $DB_PW'), [])
})

t(
  '[VAR-14] a job gets OLDPWD if it goes there, and SCRATCH even if it exports nothing',
  async (ctx) => {
    const env = { OLDPWD: '~/before', SCRATCH: '@/scratch' }
    const { sentWith } = await variableBench(ctx, { '~/before/a': '', '~/job/sub/a': '' }, env)
    assert.equal(await sentWith('cd -; cat a'), ['OLDPWD', 'SCRATCH'])
    assert.equal(await sentWith('cd sub; cd -'), ['SCRATCH'])
    assert.equal(await sentWith('date', '--export=NONE'), ['SCRATCH'])
  },
)

/** A Slurm home whose prolog exports variables. */
async function prologBench(ctx: Context) {
  const layout = {
    '@/slurm/slurm.conf': '',
    '@/slurm/prolog': ['DISK', 'APP_PRECISION', 'TMPDIR', 'SLURM_TMPDIR', 'UCX_TLS']
      .map((name) => `echo export ${name}=a\n`)
      .join(''),
    '@/slurm/bin/scontrol':
      '#!/bin/sh\necho SLURM_CONF = @/slurm/slurm.conf\necho TaskProlog = prolog\n',
  }
  const bench = await shareBench(ctx, layout, { scheduler: 'slurm' })
  bench.rig.env['PATH'] = bench.absolute('@/slurm/bin:/usr/bin:/bin')
  return bench
}

t(
  "[PLATFORM-10] a checked job that is forced away must not use a prolog's variable",
  async (ctx) => {
    const { rig, call, wrap } = await prologBench(ctx)
    const script = 'cd $DISK; rm -f *.dat'
    rig.env['GRIDNODE_BATCH_OPTIONS'] = '--sites=b.example'
    const { code, err } = await call('sbatch', '--wrap', script)
    assert.ok(code !== 0)
    assert.match(err, 'it uses $DISK, which this cluster sets when a job starts')
    await wrap(`DISK=$(mktemp -d)\n${script}`)
    Object.assign(rig.env, { GRIDNODE_BATCH_CHECK: 'off', GRIDNODE_SHARE: '.' })
    await wrap(script)
  },
)

function withheldOf({ rig }: Awaited<ReturnType<typeof shareBench>>) {
  const terminal = { env: rig.env } as Terminal
  return openRecords(terminal).get(rig.job().id)?.snapshot?.withheld
}

t("[VAR-14] the record has the prolog's variables that the job's programs lack", async (ctx) => {
  const bench = await prologBench(ctx)
  assert.ok((await bench.wrap('date')).place !== 'home')
  assert.equal(withheldOf(bench)?.added?.names, ['DISK', 'APP_PRECISION'])
  await bench.wrap('export APP_PRECISION=single; date')
  assert.equal(withheldOf(bench)?.added?.names, ['DISK'])
})

t('[VAR-14] a job gets the locations of its session that outlast it', async (ctx) => {
  const env = { TMP: '@/scratch/tmp', TEMP: '/tmp', XDG_STATE_HOME: '~/state', TMPDIR: '~/tmp' }
  const bench = await variableBench(ctx, {}, env)
  assert.equal(await bench.sentWith('date'), ['TMP', 'XDG_STATE_HOME'])
  assert.equal(withheldOf(bench)?.temporary, bench.absolute('~/tmp'))
  await bench.wrap('export TMPDIR=/tmp; date >$TMPDIR/out')
  assert.equal(withheldOf(bench)?.temporary, undefined)
})

t('[VAR-14] a job must not leave without a TMPDIR or shell options that it uses', async (ctx) => {
  const { rig, call, absolute } = await shareBench(ctx, {})
  const refusal = async (env: Record<string, string>): Promise<string> => {
    Object.assign(rig.env, env)
    const { code, err } = await call('sbatch', '--wrap', 'date >$TMPDIR/out')
    return code === 0 ? '' : err
  }
  assert.match(await refusal({ TMPDIR: absolute('~/tmp') }), 'export TMPDIR in the script')
  assert.equal(await refusal({ TMPDIR: '/tmp/ada', SHELLOPTS: 'braceexpand:emacs' }), '')
  assert.match(await refusal({ SHELLOPTS: 'braceexpand:errexit' }), 'export -n SHELLOPTS')
})

t("[VAR-14] the variables that the probe has got from a login are not a prolog's", () => {
  const variables = new Set([
    'TERM',
    'MODULEPATH',
    'LESSOPEN',
    'OMP_NUM_THREADS',
    'OF_PLUGIN',
    'REPLACED',
  ])
  const site = { variables, text: 'echo export REPLACED=1' } as unknown as SiteAdditions
  const uses = { isInherited: () => true } as unknown as JobUses
  const isDefined = (name: string) => ['LESSOPEN', 'REPLACED'].includes(name)
  assert.equal(lackedAdditions(uses, site, { provided: new Set(), isDefined }), [
    'OF_PLUGIN',
    'REPLACED',
  ])
})
