// With `guests.cores`, an array runs on the cores that a long task leaves free, and never on more.
// group: campus-services

import { assert, eventually, suite } from '../harness.ts'
import { overlapping } from '../overlap.ts'
import { servicesCampus } from './groups.ts'
import type { SharedCampus } from './shared.ts'

const t = suite('campus: core limit for guest jobs')
const together = overlapping(t, 2)
let campus: SharedCampus
let login: string

t.before(async (ctx) => {
  campus = await servicesCampus()
  login = campus.newUser(ctx)
})

for (const [host, home] of [
  ['slurm', 'embedded'],
  ['embedded', 'slurm'],
] as const) {
  together(
    `[GUEST-3] an array and a long-running task together stay within the guest core limit on ${host}`,
    async () => {
      const user = campus.site(home).user(login)
      const submit = `gridnode submit --sites ${campus.site(host).name} -m 64MiB`
      const long = (await user.run(`${submit} -q -t 1h -- sleep 3000`)).trim()
      await eventually(async () => /1 running/.test(await user.run(`gridnode status ${long}`)), {
        what: 'the long task runs',
      })
      user.write(`${host}/task.sh`, '#!/bin/sh\ndate +%s%N\nsleep 0.3\ndate +%s%N\n')
      await user.run(`${submit} -q --wait -t 1m --array 1-8 task.sh >id`, { cwd: host })
      const out = await user.run("gridnode logs $(head -1 id) | grep -E '^[0-9]{19}$'", {
        cwd: host,
      })
      const changes = out
        .trim()
        .split('\n')
        .map((line, at) => [Number(line), at % 2 === 0 ? 1 : -1])
      assert.equal(changes.length, 16)
      let running = 0
      for (const [, change] of changes.toSorted((a, b) => a[0]! - b[0]!)) {
        running += change!
        assert.ok(running <= 3, 'the long task has one of the four cores')
      }
      await user.run(`gridnode cancel ${long}`)
    },
  )
}
