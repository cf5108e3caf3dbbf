// Tests with real daemons that an array succeeds although one host has lost a mount, and that users
// and both administrators learn of it.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { PromisesRow } from '../../../protocol/api/console.ts'
import { assert, suite } from '../../harness.ts'
import { ended, openFederation, settled, type Federation } from '../federation.ts'
import { submit } from '../jobs.ts'
import { commandsAt, findingOf, latestJob } from './commands.ts'

const t = suite('a broken site')
let federation: Federation

t.before(async (ctx) => {
  federation = await openFederation(ctx, {
    sites: [
      { name: 'a.example', cores: 1 },
      { name: 'b.example', cores: 8 },
      { name: 'c.example', cores: 8 },
    ],
    set: { 'scheduler.sandbox': '"none"', 'market.queue_ahead': '0.5' },
  })
})

const home = () => federation.site('a.example')
const script =
  '[ "$GRIDNODE_SITE" = b.example ] && { sleep 1; echo "Stale file handle" >&2; exit 126; }; sleep 2'
const submitWords = ['submit', '--sites', 'b.example,c.example', '-t', '2m', '--memory', '64M']

t('[FAIL-5] a script that fails everywhere is not multiplied, and blames no site', async (ctx) => {
  const runs = join(ctx.tmp(), 'runs')
  const job = await submit(home(), { tasks: '1-40', script: `#!/bin/sh\necho >>${runs}; exit 3\n` })
  const { tasks, failsAt } = await ended(home(), job)
  assert.equal([tasks.failed, failsAt], [40, undefined])
  assert.ok(readFileSync(runs).length <= 42)
  assert.equal(await findingOf(home(), 'failing_hosts'), '')
  for (const site of federation.sites) assert.equal(await findingOf(site, 'task_failures'), '')
})

t(
  '[FAIL-3] [FAIL-9] an array of 200 succeeds, and status and health name the site',
  async (ctx) => {
    const gridnode = commandsAt(ctx, home())
    await gridnode(...submitWords, '-a', '1-200', '--', 'sh', '-c', script)
    const job = await latestJob(home())
    const { tasks, failsAt } = await ended(home(), job)
    console.log(`${tasks.done} of 200 tasks succeeded; ${failsAt?.[0]?.tasks} runs failed at b`)
    assert.ok(tasks.done >= 196)
    assert.match(
      await gridnode('status', job),
      /fails only at b\.example: \d+ runs .*exit code 126/,
    )
    assert.match(await findingOf(home(), 'failing_hosts'), /1 user fail at b\.example/)
    const atHost = await findingOf(federation.site('b.example'), 'task_failures')
    assert.match(atHost, /@a\.example fail at this site: .*exit code 126/)
    await settled(federation)
    const peers = await home().client.get<PromisesRow[]>('/v1/view/promises')
    const standing = (name: string): number => peers.find(({ site }) => site === name)!.standing
    assert.ok(standing('b.example') < 500 && standing('c.example') > 500)
  },
)

t(
  '[FAIL-4] [FAIL-6] a job that is not rerunnable runs once, and resubmit avoids the site',
  async (ctx) => {
    const gridnode = commandsAt(ctx, home())
    const path = join(ctx.tmp(), 'job.sh')
    writeFileSync(path, `#!/bin/sh\n#SBATCH --no-requeue\n${script}\n`)
    await gridnode(...submitWords, '-a', '1-30', path)
    const job = await latestJob(home())
    const first = await ended(home(), job)
    assert.equal(
      first.failsAt?.map(({ tasks }) => tasks),
      [first.tasks.failed],
    )
    const status = await gridnode('status', job)
    assert.match(status, 'hint: resubmit avoids b.example')
    assert.match(await gridnode('resubmit', job), 'avoiding b.example')
    const second = await ended(home(), await latestJob(home()))
    assert.equal([second.tasks.done, second.sites], [first.tasks.failed, ['c.example']])
  },
)
