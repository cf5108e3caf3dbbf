// Two users start more uploads at once than the daemon has memory for.
// full suite only
// takes 20 s

import { assert, suite } from '../harness.ts'
import { openCampus } from './campus.ts'

const t = suite('campus: parallel uploads')

t('[GATE-6] parallel submissions of a large new input all succeed', async (ctx) => {
  const site = (await openCampus(ctx, { sites: { embedded: {} } })).site('embedded')
  const submit = async (user: string, count: number): Promise<void> => {
    const { out, err } = await site.user(user).attempt(`seq -f '${user} %099.0f' 320000 >input
      for _ in $(seq ${count}); do gridnode submit -q --hold --in input -- true & done
      wait`)
    assert.equal(new Set(out.match(/^[0-9a-f]{12}$/gm)).size, count, err)
  }
  await Promise.all([submit('ada', 10), submit('bob', 2)])
})
