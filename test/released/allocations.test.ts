// A released version as the second home of a project with a dated allocation.

import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import { run } from '../e2e/command.ts'
import { ended } from '../e2e/federation.ts'
import type { Site } from '../e2e/site.ts'
import { assert, eventually, suite } from '../harness.ts'
import { openPair } from './pair.ts'
import { lastBefore } from './versions.ts'

const t = suite('dated allocations with released gridnode versions')
const embedded = ['--scheduler', 'embedded', '--cores', '1', '--set', 'scheduler.sandbox="none"']

const version = lastBefore('4')

t(`[ALLOW-13] a home of version ${version.name} spends only an active allocation`, async (ctx) => {
  const { folder, earlier, today } = await openPair(ctx, version, {
    earlier: embedded,
    today: embedded,
  })
  const cwd = ctx.tmp()
  const ada = async (site: Site, command: string): Promise<string> => {
    const env = {
      GRIDNODE_DIR: site.directory,
      GRIDNODE_USER: 'ada',
      GRIDNODE_USER_KEY: join(folder, 'key'),
    }
    const { code, out, err } = await run(site.program, command.split(' '), { env, cwd })
    assert.equal(code, 0, err)
    return out.trim()
  }
  await eventually(() =>
    ada(earlier, `federation policy --witness ${today.name} --authority ${today.name}`),
  )
  const ends = { active: '2999-12-31', past: '2020-12-31' }
  for (const [name, end] of Object.entries(ends)) {
    await ada(
      today,
      `billing allocation set --project ${name} --amount 900 --start 2020-01-01 --end ${end} --member ada@${earlier.name}`,
    )
    appendFileSync(
      join(earlier.directory, 'gridnode.toml'),
      `\n[project.${name}]\nof = "${today.name}"\n`,
    )
  }
  await ada(earlier, 'reload')
  // Retry until the authority has published the project's members.
  const submit = (name: string) =>
    eventually(() =>
      ada(earlier, `submit -q -t 1m --project ${name} --sites ${today.name} -- true`),
    )
  const [past, active] = [await submit('past'), await submit('active')]
  assert.equal((await ended(earlier, active)).state, 'done')
  assert.match(await ada(earlier, `status ${past}`), '0 of 1 task done')
  const rows = JSON.parse(await ada(today, 'billing allocation --json')) as { spent: string }[]
  assert.equal(
    rows.map(({ spent }) => spent !== '0'),
    [true, false],
  )
})
