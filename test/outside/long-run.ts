// Runs three sites that trade for two hours, with a backup of each every minute, and expects their
// memory and descriptors, and the state directory of a user, to level off. It prints a sample every
// minute. GRIDNODE_TEST_MINUTES sets another length.
// time limit: 9000 s

import { cpSync, globSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import type { SubmitResponse } from '../../protocol/api/jobs.ts'
import { follow, place } from '../e2e/batch-place.ts'
import { gridnode } from '../e2e/command.ts'
import { ended, settled, waitForLinks } from '../e2e/federation.ts'
import { prepare } from '../e2e/jobs.ts'
import { addSite, allVerify } from '../e2e/pair.ts'
import type { Site } from '../e2e/site.ts'
import { assert, suite } from '../harness.ts'

const t = suite('a long run')
const minutes = Number(process.env['GRIDNODE_TEST_MINUTES'] ?? 120)
/** A job through `sbatch` costs several times as much as one through the API. */
const everyMs = { api: 4_000, batch: 5_000, backup: 60_000 }

function usageOf(site: Site): Record<string, number> {
  const status = readFileSync(`/proc/${site.pid()}/status`, 'utf8')
  return {
    // The rest of the resident set is the page cache of the database's files.
    [`${site.name} MiB`]: Math.round(Number(/RssAnon:\s*(\d+)/.exec(status)![1]) / 1_024),
    [`${site.name} descriptors`]: readdirSync(`/proc/${site.pid()}/fd`).length,
  }
}

/** The state keeps this many jobs, so a user who has run as many starts the test. */
const earlierJobs = 20_000

function addEarlierJobs(state: string, job: string): void {
  for (const path of globSync(`${state}/**/*${job}`))
    for (let count = 1; count < earlierJobs; count++)
      cpSync(path, path.replace(job, String(count).padStart(12, '0')), { recursive: true })
}

/** Returns the number of entries of each directory that is not named after a job. */
function entriesIn(state: string): Record<string, number> {
  const directories = globSync(['*/', 'batch/*/'], { cwd: state })
  return Object.fromEntries(directories.map((one) => [one, readdirSync(join(state, one)).length]))
}

t(
  'memory, descriptors and state level off, and the ledgers verify',
  async (ctx) => {
    const folder = ctx.tmp()
    const options = [
      '--scheduler',
      'embedded',
      '--cores',
      '4',
      '--set=credit.default_limit="1000000 cr"',
    ]
    const sites: Site[] = []
    for (const name of ['a', 'b', 'c'])
      sites.push(
        await addSite(ctx, folder, { name, options, ...(sites[0] && { sponsor: sites[0] }) }),
      )
    await waitForLinks({ sites })
    const user = place(folder, 'work', { node: sites[0]!.directory, flavour: 'slurm' })
    writeFileSync(join(user.directory, 'job.sh'), '#!/bin/sh\nsort data >result\n')
    const state = join(user.env['HOME']!, '.local/state/gridnode')
    const submit = async (turn: number): Promise<void> => {
      const text = `${turn}\n`.repeat(2_000)
      writeFileSync(join(user.directory, 'data'), text)
      const host = sites[1 + (turn % 2)]!.name
      const ran = await follow(user, ['sbatch', '-W', '-o', 'log', '-M', host, 'job.sh'])
      assert.equal(ran.code, 0, ran.err)
      assert.equal(readFileSync(join(user.directory, 'result'), 'utf8'), text)
    }
    // The second job replaces the files of the first.
    for (const turn of [100_000, 100_001]) await submit(turn)
    addEarlierJobs(state, readdirSync(join(state, 'batch/undo'))[0]!)
    const before = entriesIn(state)
    const endMs = performance.now() + minutes * 60_000
    const repeat = async (intervalMs: number, work: (turn: number) => Promise<void>) => {
      for (let turn = 0; performance.now() < endMs && !ctx.signal.aborted; turn++)
        await Promise.all([work(turn), pause(intervalMs)])
    }
    ctx.after(() => {
      for (const site of sites) {
        const lines = site.log().split('\n')
        const unusual = lines.filter((line) => !line.includes('"level":"info"')).slice(-40)
        console.log([`${site.name}: ${site.crash() ?? 'running'}`, ...unusual].join('\n'))
      }
    })
    const samples: Record<string, number>[] = []
    let jobs = 0
    await Promise.all([
      ...sites.map((site) =>
        repeat(everyMs.api, async (turn) => {
          const script = `#!/bin/sh\nseq ${turn} ${turn + (turn % 3) * 1_000}\n`
          const { note } = await prepare({ script, options: { place: 'remote' } })
          const { job } = await site.client.post<SubmitResponse>('/v1/jobs', note)
          const { state, note: why } = await ended(site, job)
          assert.equal(state, 'done', why)
          jobs++
        }),
      ),
      repeat(everyMs.batch, async (turn) => {
        await submit(turn)
        jobs++
      }),
      repeat(everyMs.backup, async () => {
        for (const { directory } of sites) {
          rmSync(`${directory}.backup`, { recursive: true, force: true })
          const ran = await gridnode('admin', 'backup', '--dir', directory, `${directory}.backup`)
          assert.equal(ran.code, 0, ran.err)
        }
        samples.push(Object.assign({}, ...sites.map(usageOf)))
        console.log(samples.length, `${jobs} jobs`, JSON.stringify(samples.at(-1)))
      }),
    ])
    await settled({ sites })
    // A start compares the database with its last commit.
    for (const site of sites) await site.stop().then(() => site.start())
    await allVerify(folder, sites)
    for (const [directory, count] of Object.entries(entriesIn(state))) {
      console.log(`${directory}: ${before[directory] ?? 0} entries before, ${count} after`)
      assert.ok(count <= (before[directory] ?? 0) + 50, directory)
    }
    // V8's young generation and the write buffer swing by up to 90 MiB with the machine's load, so a
    // median moves without any growth. A peak does not.
    const quarter = Math.floor(samples.length / 4)
    const peaks = Object.keys(samples[0]!).map((name) => {
      const quarters = [0, 1, 2, 3].map((index) =>
        samples.slice(index * quarter, index === 3 ? undefined : (index + 1) * quarter),
      )
      const byQuarter = quarters.map((part) => Math.max(...part.map((one) => one[name]!)))
      console.log(`${name}: peaks of the quarters ${byQuarter.join(', ')}`)
      return { name, last: byQuarter.pop()!, earlier: Math.max(...byQuarter) }
    })
    for (const { name, last, earlier } of peaks) assert.ok(last <= earlier * 1.1 + 2, name)
  },
  { timeoutSeconds: minutes * 60 + 1_200 },
)
