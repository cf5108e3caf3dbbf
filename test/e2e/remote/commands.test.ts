// Runs user commands and batch commands against a remote site. A mount hides the site's data
// directory from them. GRIDNODE_TEST_REMOTE=1 runs the other tests of commands remotely (switch.ts).

import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { JobDetail } from '../../../protocol/api/jobs.ts'
import { siteDefaultsFile } from '../../../protocol/scripts/site-defaults.ts'
import { templatesDirectory } from '../../../protocol/scripts/site-templates.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import { randomBytes } from '../../seed.ts'
import { follow, type Ran } from '../batch-place.ts'
import { openFederation } from '../federation.ts'
import { program, type Site } from '../site.ts'
import { loginDirectory } from './switch.ts'

const t = suite('commands against a remote daemon')
let site: Site
let env: Record<string, string>

t.before(async (ctx) => {
  if (spawnSync('bwrap', ['--version']).status !== 0)
    ctx.skip('needs bwrap: apt install bubblewrap')
  const federation = await openFederation(ctx, {
    sites: [{ name: 'a.example', cores: 4 }],
    set: {
      'scheduler.sandbox': '"bubblewrap"',
      'tariff.core_hour': '"1 cr"',
      'staging.spool_max': '"10MiB"',
    },
    isRemote: true,
  })
  site = federation.site('a.example')
  writeFileSync(join(site.directory, siteDefaultsFile), '--walltime 7m\n--memory 256MiB\n')
  mkdirSync(join(site.directory, templatesDirectory), { recursive: true })
  writeFileSync(join(site.directory, templatesDirectory, 'copy.sh'), '#!/bin/sh\ncp in out\n')
  const folder = ctx.tmp()
  const bin = join(folder, 'bin')
  env = {
    PATH: `${bin}:/usr/local/bin:/usr/bin:/bin`,
    HOME: folder,
    // The account's name differs from the user's name at the site.
    GRIDNODE_DIR: loginDirectory(site.directory, { user: 'ada', folder }),
  }
  await done(folder, [program, 'compat', '--flavor', 'all', bin])
})

function attempt(directory: string, words: readonly string[], more = {}): Promise<Ran> {
  const hidden = ['bwrap', '--dev-bind', '/', '/', '--tmpfs', site.directory]
  return follow({ directory, env: { ...env, ...more } }, [...hidden, ...words])
}

async function done(directory: string, words: readonly string[], more = {}): Promise<string> {
  const { code, out, err } = await attempt(directory, words, more)
  assert.equal(code, 0, `${words.join(' ')}: ${err}`)
  return out
}

function directoryWith(ctx: Context, input: string | Uint8Array): string {
  const directory = ctx.tmp()
  writeFileSync(join(directory, 'in'), input)
  return directory
}

t(
  "[GATE-4] submit uses the site's defaults and templates, and fetches the results",
  async (ctx) => {
    const here = directoryWith(ctx, 'text')
    assert.equal(await done(here, ['ls', '-A', site.directory]), '')
    const options = ['--template', 'copy', '--in', 'in', '--out', 'out', '--fetch', 'results']
    const out = await done(here, [program, 'submit', '-q', ...options])
    assert.equal(readFileSync(join(here, 'results', 'out'), 'utf8'), 'text')
    const job = /[0-9a-f]{12}/.exec(out)![0]
    const detail = JSON.parse(await done(here, [program, 'status', '--json', job])) as JobDetail
    assert.equal([detail.user, detail.walltimeSeconds], ['ada', 420])
    const unknown = await attempt(here, [program, 'submit', '--template', 'other'])
    assert.match(unknown.err, "template 'other' not found; available templates: copy")
  },
)

t('[GATE-3] an upload above a share of the spool is rejected before it starts', async (ctx) => {
  const here = directoryWith(ctx, randomBytes(9 * 2 ** 20 + 1))
  const { code, err } = await attempt(here, [program, 'submit', '--in', 'in', '--', 'true'])
  assert.equal(code, 1)
  assert.match(err, 'the site accepts only')
})

t('sbatch, qsub and bsub send the directory, and changes are copied back', async (ctx) => {
  const here = directoryWith(ctx, 'text')
  writeFileSync(join(here, 'job.sh'), '#!/bin/sh\ncd "$PBS_O_WORKDIR"; cp in qsub.out\n')
  await done(here, ['sbatch', '--wrap', 'cp in sbatch.out'])
  await done(here, ['qsub', 'job.sh'])
  await done(here, ['bsub', 'cp in bsub.out'])
  // The background helper copies them back.
  for (const name of ['sbatch.out', 'qsub.out', 'bsub.out']) {
    await eventually(() => existsSync(join(here, name)))
    assert.equal(readFileSync(join(here, name), 'utf8'), 'text')
  }
  assert.match(await done(here, ['sacct', '-n', '-X', '-o', 'user,state']), /ada +COMPLETED/)
})

t(
  'the batch commands authenticate with GRIDNODE_TOKEN_FILE, and the job does not receive the token',
  async (ctx) => {
    const here = directoryWith(ctx, '')
    const token = (await done(here, [program, 'token', 'add', 'flow', '--may', 'submit'])).trim()
    writeFileSync(join(here, 'token'), token, { mode: 0o600 })
    const more = { GRIDNODE_TOKEN_FILE: 'token', COPY: token }
    const sbatch = ['sbatch', '-W', '-M', 'a.example', '-J', 'own']
    await done(here, [...sbatch, '--wrap', 'env >.seen'], more)
    assert.ok(!readFileSync(join(here, '.seen'), 'utf8').includes(token))
    assert.equal((await done(here, ['sacct', '-n', '-X', '-o', 'jobname'], more)).trim(), 'own')
    // [MISS-2] The token also reports that a run is invalid.
    const { code } = await attempt(here, [...sbatch, '-o', '.out', '--wrap', 'cat *; :'], more)
    const output = readFileSync(join(here, '.out'), 'utf8')
    assert.equal([code, output.includes(token)], [79, false])
    assert.match(output, 'token, which was not sent')
  },
)
