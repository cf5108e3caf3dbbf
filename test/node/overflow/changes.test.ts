// Tests how the service reads the users' requests for changes, and replies to them.

import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { readReply, writeChange } from '../../../cli/agent/overflow/spool.ts'
import { readChanges, replyTo } from '../../../node/overflow/service/requests.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('overflow: requests for changes')
const uid = process.getuid!()

t('[ADMIT-14] a request gets one reply, and a newer request none', (ctx) => {
  const spool = ctx.tmp()
  const own = join(spool, String(uid))
  writeChange(own, 1, 'comment two\nlines')
  const [first] = readChanges(spool, 9)
  assert.equal(first, { uid, id: 1, change: 'comment two lines' })
  replyTo(spool, first!, 'not\nnow')
  assert.equal([readReply(own, 1), readChanges(spool, 9)], ['not; now', []])
  writeChange(own, 1, 'return')
  replyTo(spool, first!, '')
  assert.equal(readReply(own, 1), undefined)
})

t("[ADMIT-9] links, pipes and others' files are neither read nor written", (ctx) => {
  const spool = ctx.tmp()
  const [own, other] = [join(spool, `${uid}/changes`), join(spool, `${uid + 1}/changes`)]
  for (const directory of [own, other]) mkdirSync(directory, { recursive: true })
  const target = join(other, '1')
  writeFileSync(target, 'return\n')
  symlinkSync(target, join(own, '1'))
  execFileSync('mkfifo', [join(own, '2')])
  writeFileSync(join(own, '3'), `comment ${'x'.repeat(9_999)}\n`)
  assert.equal(readChanges(spool, 9), [])
  for (const one of [uid, uid + 1]) replyTo(spool, { uid: one, id: 1, change: 'return' }, 'written')
  assert.equal(readFileSync(target, 'utf8'), 'return\n')
})
