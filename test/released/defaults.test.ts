// Tests that an upgrade changes no policy: a config of the latest release keeps its effective values.
// A better value for new sites belongs in the defaults that init records (node/config/text.ts).

import { join } from 'node:path'
import * as config from '../../node/config/config.ts'
import * as reference from '../../node/config/reference.ts'
import type * as text from '../../node/config/text.ts'
import { schedulerKinds } from '../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { assert, suite } from '../harness.ts'
import { latest, programOf } from './versions.ts'

const machine = { cores: 4, memoryBytes: 2 ** 33 }
let old: typeof config & typeof reference & typeof text

const t = suite('defaults of the latest release')
t.before(async (ctx) => {
  const directory = join(programOf(ctx, latest), '../../node/config')
  const load = (name: string) => import(join(directory, `${name}.ts`))
  old = { ...(await load('config')), ...(await load('reference')), ...(await load('text')) }
})

/** Omits the fields that `before` lacks, at every depth. */
function commonPart(now: unknown, before: unknown): unknown {
  if (before?.constructor !== Object || !now) return now
  return Object.fromEntries(
    Object.entries(before).map(([name, one]) => [name, commonPart(Reflect.get(now, name), one)]),
  )
}

t('a file that its init wrote, or one without optional keys, has the same effect', () => {
  for (const scheduler of schedulerKinds) {
    const listen = ['/ip4/127.0.0.1/tcp/7700']
    const chosen = { site: 'a.example', listen, scheduler }
    for (const written of [old.configText(chosen, machine), old.chosenText(chosen)]) {
      const [before, now] = [old, config].map((one) => one.parseConfig(written, scheduler, machine))
      assert.equal(commonPart(now, before), before)
    }
  }
})

// Some defaults are computed only where they are used.
t('every key has the same documented default', () => {
  const [before, now] = [old, reference].map((one) =>
    Object.fromEntries(
      one
        .configKeys(machine)
        .map(({ section, name, kinds, byDefault, otherwise }) => [
          `${section}.${name} ${kinds?.[0] ?? ''}`,
          byDefault ?? otherwise,
        ]),
    ),
  )
  assert.equal(commonPart(now, before), before)
})
