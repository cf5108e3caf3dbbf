// The home recalls a task that is queued at a released host, and runs it at a site that is idle.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gridnodeAs } from '../e2e/command.ts'
import { ended, jobOf, settled, untilJob } from '../e2e/federation.ts'
import type { Site } from '../e2e/site.ts'
import { assert, suite, type Context } from '../harness.ts'
import { bothVerify, openPair } from './pair.ts'
import { allReleased, lastBefore, latest, type Released } from './versions.ts'

const options = [
  ...'--scheduler embedded --cores 1 --memory 2GiB'.split(' '),
  ...['market.window=15s', 'market.bid_validity=30s', 'scheduler.sandbox=none'].flatMap((value) => [
    '--set',
    value,
  ]),
]

async function recallsFrom(ctx: Context, version: Released): Promise<void> {
  const pair = await openPair(ctx, version, { earlier: options, today: options })
  const { folder, earlier, today } = pair
  const starts = join(folder, 'starts')
  writeFileSync(
    join(folder, 'task.sh'),
    `#!/bin/sh
echo "$1 $GRIDNODE_SITE" >>${starts}
until [ -e ${folder}/$1.gate ] || [ ! -d ${folder} ]; do sleep 0.5; done
`,
  )
  const open = (name: string): void => writeFileSync(join(folder, `${name}.gate`), '')
  const submit = async (home: Site, name: string, ...args: string[]): Promise<string> => {
    const words = ['submit', '--json', '--walltime', '30m', ...args, 'task.sh', name]
    // A script that names local paths would otherwise run only at its home.
    if (home === today) words.splice(1, 0, '--no-share')
    const ran = await gridnodeAs(home, words, { user: 'ada', folder })
    assert.equal(ran.code, 0, ran.err)
    return (JSON.parse(ran.out) as { job: string }).job
  }
  const occupy = async (home: Site, name: string, host: Site): Promise<string> => {
    const job = await submit(home, name, '--sites', host.name)
    await untilJob(home, job, ({ tasks }) => tasks.running === 1)
    return job
  }
  const guest = await occupy(earlier, 'guest', today)
  const long = await occupy(today, 'long', earlier)
  await gridnodeAs(today, ['drain'], { user: 'ada', folder })
  open('moved')
  const moved = await submit(today, 'moved', '--sites', `${earlier.name},${today.name}`)
  await untilJob(
    today,
    moved,
    ({ taskRows: [row] }) => row?.state === 'queued' && row.site === earlier.name,
  )
  await gridnodeAs(today, ['undrain'], { user: 'ada', folder })
  open('guest')
  assert.equal((await ended(earlier, guest)).state, 'done')
  assert.equal((await ended(today, moved)).state, 'done')
  open('long')
  assert.equal((await ended(today, long)).state, 'done')
  await settled({ sites: [earlier, today] })
  assert.equal(
    readFileSync(starts, 'utf8'),
    `guest ${today.name}\nlong ${earlier.name}\nmoved ${today.name}\n`,
  )
  assert.equal((await jobOf(today, moved)).spent, '0')
  await bothVerify(pair)
}

// The versions share one test, because each waits 30 s for its recall.
suite('recalls')(
  '[RECALL-4] the oldest release, 0.3.0 and the latest release return a queued task',
  async (ctx) => {
    await Promise.all(
      [allReleased[0]!, lastBefore('4'), latest].map((version) => recallsFrom(ctx, version)),
    )
  },
)
