// Tests that jobs take their home's system from Debian 12 to a Debian 13 with bubblewrap.

import type { Campus } from '../campus/campus.ts'
import { openSystems, testSystemAt } from '../campus/home-setup/systems.ts'
import { suite } from '../harness.ts'

let campus: Campus
const t = suite('an older system at a newer host')
t.before(async (ctx) => {
  campus = await openSystems(ctx, 'north')
})

testSystemAt(t, () => campus, 'north', ['south'])
