// Broken sites and released versions: a current home avoids a released host, and a released home
// places again the tasks that a current host cannot start.

import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ended, untilJob } from '../e2e/federation.ts'
import { submit } from '../e2e/jobs.ts'
import { assert, suite } from '../harness.ts'
import { bothVerify, openPair } from './pair.ts'
import { named } from './versions.ts'

const t = suite('broken sites with released gridnode versions')

function embedded(sandbox: string): string[] {
  return ['--scheduler', 'embedded', '--cores', '4', '--set', `scheduler.sandbox="${sandbox}"`]
}

t(`[FAIL-9] [FAIL-10] tasks leave a broken host in both roles of 0.5.0`, async (ctx) => {
  const [bin, path] = [ctx.tmp(), process.env['PATH']]
  const real = execFileSync('sh', ['-c', 'command -v bwrap || :']).toString().trim()
  if (real === '') ctx.skip('needs bwrap: apt install bubblewrap')
  const install = (line: string): void =>
    writeFileSync(join(bin, 'bwrap'), `#!/bin/sh\n${line}\n`, { mode: 0o755 })
  install(`exec ${real} "$@"`)
  process.env['PATH'] = `${bin}:${path}`
  ctx.after(() => void (process.env['PATH'] = path))
  const pair = await openPair(ctx, named('5'), {
    earlier: embedded('none'),
    today: embedded('bubblewrap'),
  })
  const { earlier, today } = pair
  const work = { tasks: '1-24', options: { policy: 'soonest' } } as const

  const script = `#!/bin/sh\n[ "$GRIDNODE_SITE" != ${earlier.name} ] && sleep 2\n`
  const avoided = await ended(today, await submit(today, { ...work, script }))
  assert.equal([avoided.tasks.done, avoided.failsAt?.[0]?.site], [24, earlier.name])

  install('echo "bwrap: No permissions" >&2; exit 1')
  const job = await submit(earlier, { ...work, script: '#!/bin/sh\nsleep 2\n' })
  const { tasks, givenBack } = await ended(earlier, job)
  assert.equal(tasks.done, 24)
  assert.match(givenBack![0]!.words, 'cannot start the sandbox: bwrap: No permissions')
  assert.equal((await untilJob(earlier, job, ({ held }) => held === '0')).spent, '0')
  await bothVerify(pair)
})
