// With `guests.cores`, an array runs on the cores that a long task leaves free, and never on more.

import { assert, eventually, suite } from '../harness.ts'
import { openCampus, type Campus } from './campus.ts'

const t = suite('campus: core limit for guest jobs')
let campus: Campus

t.before(async (ctx) => {
  campus = await openCampus(ctx, {
    sites: { slurm: {}, embedded: {} },
    set: { 'guests.cores': '4' },
  })
})

for (const [host, home] of [
  ['slurm', 'embedded'],
  ['embedded', 'slurm'],
] as const) {
  t(
    `[GUEST-3] an array and a long-running task together stay within the guest core limit on ${host}`,
    async () => {
      const ada = campus.site(home).user('ada')
      const submit = `gridnode submit --sites ${campus.site(host).name} -m 64MiB`
      const long = (await ada.run(`${submit} -q -t 1h -- sleep 3000`)).trim()
      await eventually(async () => /1 running/.test(await ada.run(`gridnode status ${long}`)), {
        what: 'the long task runs',
      })
      ada.write(`${host}/task.sh`, '#!/bin/sh\ndate +%s%N\nsleep 0.3\ndate +%s%N\n')
      await ada.run(`${submit} -q --wait -t 1m --array 1-16 task.sh >id`, { cwd: host })
      const out = await ada.run("gridnode logs $(head -1 id) | grep -E '^[0-9]{19}$'", {
        cwd: host,
      })
      const changes = out
        .trim()
        .split('\n')
        .map((line, at) => [Number(line), at % 2 === 0 ? 1 : -1])
      assert.equal(changes.length, 32)
      let running = 0
      for (const [, change] of changes.toSorted((a, b) => a[0]! - b[0]!)) {
        running += change!
        assert.ok(running <= 3, 'the long task has one of the four cores')
      }
      await ada.run(`gridnode cancel ${long}`)
    },
  )
}
