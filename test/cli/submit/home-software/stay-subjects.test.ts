// Tests which directory `admin stays` names as the software to export.

import { siteDirectoryOf } from '../../../../cli/submit/share/share-draft.ts'
import { stayTexts } from '../../../../protocol/handling/stay-causes.ts'
import { assert, suite } from '../../../harness.ts'
import { shell } from '../../../node/home/software/software-rig.ts'

const t = suite('the advice of `admin stays`')

t('[STAY-1] a directory that several owners share is never named as software', (ctx) => {
  if (process.getuid!() !== 0) ctx.skip('needs root, to give files to other accounts')
  // Only the first two levels count, so this cannot be below `ctx.tmp()`.
  const start = shell('/', 'mktemp -d -p /tmp').trim()
  ctx.after(() => shell('/', `rmdir ${start}`))
  const named = (setup: string) => {
    shell(start, setup)
    return siteDirectoryOf(`${start}/suite/1/bin`)
  }
  assert.equal(
    ['chmod 755 .', 'chmod 750 .', 'chmod 775 .', 'chmod 755 .; chown daemon .'].map(named),
    [start, undefined, undefined, undefined],
  )
})

t('no advice lifts an access restriction', () => {
  assert.notMatch([...stayTexts.values()].join(), /readable|chmod/)
})
