// Tests `--checkpoint` with real daemons: an array that is preempted, stopped and moved in turn,
// and a checkpoint that its host cannot return.

import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert, eventually, suite } from '../../harness.ts'
import { gridnodeAs } from '../command.ts'
import { verifyLedgers, ended, jobOf, openFederation, type Federation } from '../federation.ts'
import { submit } from '../jobs.ts'
import type { Site } from '../site.ts'

const t = suite('checkpoints of interrupted tasks')
let federation: Federation
let a: Site
let b: Site
let c: Site
let folder = ''

t.before(async (ctx) => {
  folder = ctx.tmp()
  const set = {
    'price.spare.job_type': '"interruptible"',
    'price.spare.core_hour': '"360 cr"',
    'price.spare.notice': '"60s"',
    'staging.spool_max': '"200MiB"',
  }
  federation = await openFederation(ctx, {
    set: { 'market.lease': '"60s"' },
    // The jobs prefer large sites, and avoid those that have interrupted them.
    sites: [
      { name: 'a.example', cores: 2 },
      { name: 'b.example', cores: 4, set },
      { name: 'c.example', cores: 3 },
    ],
  })
  ;[a, b, c] = federation.sites as [Site, Site, Site]
})

async function command(site: Site, ...words: readonly string[]): Promise<string> {
  const { code, out, err } = await gridnodeAs(site, words, { user: 'ada', folder })
  assert.equal(code, 0, err)
  return out
}

/** Waits until a script has written this file, and returns its content. */
async function written(name: string): Promise<string> {
  const path = join(folder, name)
  await eventually(() => existsSync(path) && readFileSync(path, 'utf8').endsWith('\n'), {
    what: name,
  })
  return readFileSync(path, 'utf8').trim()
}

t('[RUN-14] each task keeps its checkpoint through three interruptions', async () => {
  for (const task of [0, 1]) writeFileSync(join(folder, `in-${task}`), `input ${task}\n`)
  writeFileSync(
    join(folder, 'steps.sh'),
    `#!/bin/bash
#GRID --interruptible --array 0-1 --memory 64MiB --walltime 10m --budget 9000 --rank cores_total
#GRID --no-share --in in-{task} --checkpoint state/ --out result
task=$GRIDNODE_TASK_ID run=\${GRIDNODE_RESTART_COUNT:-0}
seen="run $run: $(echo $(find * -type f | sort)): $(echo $(cat in-$task state/* 2>/dev/null))"
echo "$GRIDNODE_SITE"
[ $run != 2 ] || { echo "$seen" >result; exit; }
touch scratch; echo changed >in-$task
save() { rm -rf state; mkdir state; echo "saved by $task at $GRIDNODE_SITE" >state/$run; }
trap '[ $GRIDNODE_SITE = c.example ] || save; echo >${folder}/ended-$task; exit 0' TERM
echo "$seen" >${folder}/$GRIDNODE_SITE-$task
while :; do sleep 1 & wait; done
`,
  )
  const job = (await command(a, 'submit', '-q', 'steps.sh')).trim()
  const seenAt = ({ name }: Site) => Promise.all([0, 1].map((task) => written(`${name}-${task}`)))
  const resumed = (run: number, from: Site): string[] =>
    [0, 1].map(
      (task) =>
        `run ${run}: in-${task} state/${run - 1}: input ${task} saved by ${task} at ${from.name}`,
    )
  assert.equal(await seenAt(b), ['run 0: in-0: input 0', 'run 0: in-1: input 1'])

  // The host keeps the checkpoints across its own restart until the home is back.
  await a.kill()
  await ended(b, await submit(b, { script: '#!/bin/sh\n', cores: 4, options: { place: 'home' } }))
  await b.kill()
  await Promise.all([a.start(), b.start()])
  assert.equal(await seenAt(c), resumed(1, b))
  assert.equal((await jobOf(a, job)).checkpointsLost, undefined)

  await command(c, 'guests', 'cancel', job, '--reason', 'new disks')
  assert.equal(await seenAt(a), resumed(1, b), 'an attempt that saved nothing changes nothing')
  const { checkpointsLost, lostCheckpoint: lost } = await jobOf(a, job)
  assert.equal(
    [checkpointsLost, lost?.site, lost?.reason, lost?.next],
    [2, c.name, 'unchanged', 'earlier'],
  )

  await command(a, 'move', job, '--to', b.name)
  assert.equal((await ended(a, job)).state, 'done')
  await command(a, 'fetch', job, 'results')
  const result = (task: number, name: string): string =>
    readFileSync(join(folder, 'results', String(task), name), 'utf8').trim()
  assert.equal([result(0, 'result'), result(1, 'result')], resumed(2, a))
  assert.equal(result(1, 'stdout'), 'b.example\na.example\nb.example')
  assert.equal(readdirSync(join(folder, 'results', '0')).toSorted(), ['result', 'stderr', 'stdout'])
})

t(
  '[RUN-15] an oversized checkpoint is not transferred, and the task restarts from scratch with a message',
  async () => {
    const script =
      `[ $GRIDNODE_SITE = b.example ] || exec ls; truncate -s 1G big; ` +
      `echo $GRIDNODE_JOB_ID >${folder}/large; exec sleep 600`
    const options = ['--checkpoint', 'big', '--rank', 'cores_total', '--mem', '64M', '-t', '10m']
    const waiting = gridnodeAs(
      a,
      ['submit', '--wait', '--no-share', ...options, '--budget', '9000', '--', 'sh', '-c', script],
      { user: 'ada', folder },
    )
    const job = await written('large')
    await command(b, 'guests', 'cancel', job, '--reason', 'new disks')
    const { code, out, err } = await waiting
    assert.equal([code, out.includes('big')], [0, false])
    assert.match(
      err.replaceAll(/\s+/g, ' '),
      /no checkpoint arrived from b.example \(results of 1 GiB exceed .* starts from the beginning/,
    )
    await verifyLedgers(federation)
  },
)
