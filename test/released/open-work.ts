// Leaves two sites of the latest release with open work of every kind, for tests of an upgrade.
// Every task costs 96 cr, and all but `uncopied` note each of their runs in a file.

import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { run } from '../e2e/command.ts'
import { ended, untilJob, waitForLinks } from '../e2e/federation.ts'
import { addSite } from '../e2e/pair.ts'
import { setKey, type Site } from '../e2e/site.ts'
import { assert, eventually, type Context } from '../harness.ts'

export const taskMicrocredits = 96_000_000n

const options = (cores: number, sandbox: string): string[] => [
  '--scheduler=embedded',
  `--cores=${cores}`,
  '--memory=8GiB',
  ...[
    `scheduler.sandbox="${sandbox}"`,
    'market.window=15s',
    'credit.default_limit=100000 cr',
    'tariff.task=96 cr',
    'tariff.core_hour=0 cr',
    'tariff.gib_hour=0 cr',
    'tariff.load_factor_max=1',
  ].flatMap((one) => ['--set', one]),
]

/** Runs a command of ada in her directory `work`, and returns its output. She has no agent. */
export async function asAda(folder: string, site: Site, ...words: string[]): Promise<string> {
  const env = {
    HOME: join(folder, 'ada'),
    GRIDNODE_DIR: site.directory,
    GRIDNODE_USER: 'ada',
    GRIDNODE_BATCH_HELPER: 'off',
  }
  const { code, out, err } = await run(site.program, words, { env, cwd: join(folder, 'ada/work') })
  assert.equal(code, 0, `${words.join(' ')}: ${out}${err}`)
  return out.trim()
}

/** Lets a job that has started end. */
export function openGate(folder: string, name: string): void {
  writeFileSync(join(folder, `${name}.gate`), '')
}

export function runsOf(folder: string, name: string): number {
  const path = join(folder, `${name}.runs`)
  return existsSync(path) ? readFileSync(path, 'utf8').split('\n').length - 1 : 0
}

export async function leaveOpenWork(ctx: Context, folder: string, program: string) {
  if (spawnSync('bwrap', ['--version']).error) ctx.skip('needs bubblewrap')
  const home = await addSite(ctx, folder, { name: 'home', program, options: options(2, 'none') })
  const partner = await addSite(ctx, folder, {
    name: 'partner',
    program,
    options: options(2, 'bubblewrap'),
    sponsor: home,
  })
  await waitForLinks({ sites: [home, partner] })
  const work = join(folder, 'ada/work')
  mkdirSync(work, { recursive: true })
  writeFileSync(join(work, 'input'), 'input\n')
  const scriptOf = (name: string): string =>
    `echo >>${folder}/${name}.runs; until [ -e ${folder}/${name}.gate ]; do sleep 0.2; done; ` +
    `echo ${name} $(cat input) >${name}.result`
  const submit = (from: Site, to: Site, name: string, ...more: string[]): Promise<string> =>
    asAda(
      folder,
      from,
      ...`submit -q -t 20m --name ${name} --sites ${to.name} --in input --out ${name}.result`.split(
        ' ',
      ),
      ...more,
      '--',
      'sh',
      '-c',
      scriptOf(name),
    )
  const start = async (from: Site, to: Site, name: string): Promise<string> => {
    const job = await submit(from, to, name)
    await untilJob(from, job, ({ tasks }) => tasks.running === 1)
    await eventually(() => runsOf(folder, name) === 1)
    return job
  }

  for (const name of ['finished', 'waiting', 'held', 'dependent']) openGate(folder, name)
  // A batch job needs a sandbox, and the other tasks use files outside their directories.
  const directives = `#SBATCH -t 20\n#GRID --sites ${partner.name}`
  writeFileSync(
    join(work, 'job.sh'),
    `#!/bin/sh\n${directives}\necho uncopied $(cat input) >uncopied.result\n`,
  )
  const number = await asAda(
    folder,
    home,
    ...'compat --as slurm/sbatch -- --parsable job.sh'.split(' '),
  )
  const uncopied = (await untilJob(home, number, ({ tasks }) => tasks.done === 1)).job
  await partner.stop()
  setKey(join(partner.directory, 'gridnode.toml'), 'scheduler.sandbox', '"none"')
  await partner.start()
  await waitForLinks({ sites: [home, partner] })
  const finished = await submit(home, partner, 'finished')
  assert.equal((await ended(home, finished)).state, 'done')
  const running = await start(home, partner, 'running')
  const jobs = {
    finished,
    uncopied,
    running,
    /** A test may let it end while no daemon runs. */
    ending: await start(home, partner, 'ending'),
    local: await start(home, home, 'local'),
    /** Both cores of the partner are busy. */
    waiting: await submit(home, partner, 'waiting'),
    held: await submit(home, partner, 'held', '--hold'),
    dependent: await submit(home, partner, 'dependent', '--after', `afterok:${running}`),
  }
  return { home, partner, work, jobs, guest: await start(partner, home, 'guest') }
}
