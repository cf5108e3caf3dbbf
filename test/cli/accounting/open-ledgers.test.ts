// Tests that an export is read only as it was verified, and that an interrupt ends the reading.

import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { openLedgers, walkLedger } from '../../../cli/accounting/open-ledgers.ts'
import type { Context as Command } from '../../../cli/base/command.ts'
import { assert, suite } from '../../harness.ts'
import { credits, say, start } from '../../protocol/rules/ledger/sites.ts'
import { run } from '../fixture-node.ts'
import { dayMs, exported, later, threeSites } from './three-sites.ts'

const t = suite('reading exported ledgers')

/** Returns the minimal command object that reading requires. */
function reader(): Command {
  const sink = { write: () => Promise.resolve(), tty: false, columns: () => 80, colours: false }
  return {
    terminal: {
      out: sink,
      err: sink,
      cwd: '/',
      nowEpochMs: () => 0,
      onInterrupt: () => () => undefined,
    },
  } as unknown as Command
}

t('rejects an export that changes between verification and reading', async (ctx) => {
  const folder = ctx.tmp()
  const { a } = threeSites()
  await exported(folder, a)
  const { ledgers } = await openLedgers(reader(), [folder])
  const [book] = ledgers
  assert.equal([ledgers.length, book?.site, book?.entries], [1, 'a.example', 24])
  const { members } = await walkLedger(reader(), book!, () => undefined)
  assert.equal(
    [...members].toSorted((x, y) => (x < y ? -1 : 1)),
    ['a.example', 'b.example', 'c.example'],
  )
  const path = join(folder, 'a.example', 'tile', 'entries', '000.p')
  const file = join(path, readdirSync(path)[0]!)
  const bytes = readFileSync(file)
  // Change one digit of a signature, so that the statement still parses.
  const at = bytes.length - 10
  bytes[at] = bytes[at] === 'A'.charCodeAt(0) ? 'B'.charCodeAt(0) : 'A'.charCodeAt(0)
  writeFileSync(file, bytes)
  await assert.rejects(
    walkLedger(reader(), book!, () => undefined),
    /changed while it was being read/,
  )
  rmSync(file)
  await assert.rejects(
    walkLedger(reader(), book!, () => undefined),
    /use an export that has not been pr/,
  )
})

t('reads the longer of two exports of the same site', async (ctx) => {
  const [before, after] = [ctx.tmp(), ctx.tmp()]
  const { a, b } = threeSites()
  await exported(before, a)
  say(a, later({ kind: 'credit', to: b.name, at: start, limit: credits(1) }, dayMs))
  await exported(after, a)
  for (const folders of [
    [before, after],
    [after, before],
  ]) {
    const { ledgers } = await openLedgers(reader(), folders)
    assert.equal(
      ledgers.map(({ entries, name }) => [entries, name]),
      [[25, join(after, 'a.example')]],
    )
  }
})

t('an interrupt exits with 130 and prints nothing', async (ctx) => {
  const folder = ctx.tmp()
  const { a } = threeSites()
  await exported(folder, a)
  const ended = await run(ctx, ['balance', '--from', folder], { interrupt: (press) => press() })
  assert.equal([ended.code, ended.out], [130, ''])
})
