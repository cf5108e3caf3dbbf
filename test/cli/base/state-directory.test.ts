// Tests the bound on the directories of a user's state.

import fs, { readdirSync, utimesSync, writeFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { makeRoom, prune, stateDirectory } from '../../../cli/base/state-directory.ts'
import { openTable } from '../../../cli/base/state-table.ts'
import type { Terminal } from '../../../cli/base/terminal.ts'
import { assert, suite } from '../../harness.ts'

const t = suite("a user's state directory")

t('the first entry of a period displaces the oldest ones, whatever its key', (ctx) => {
  const context = { terminal: { env: { HOME: ctx.tmp() } } as unknown as Terminal, directory: '/a' }
  const directory = join(stateDirectory(context.terminal), 'bounded')
  const keys = Array.from({ length: 20 }, (_, index) => String(11 + index))
  for (const key of keys) openTable(context, 'bounded').put(key, true)
  for (const name of readdirSync(directory)) utimesSync(join(directory, name), 1, +name.slice(-2))
  utimesSync(directory, 1, 30)
  const table = openTable(context, 'bounded', 10)
  table.put('31', true)
  assert.equal(table.keys().toSorted(), [...keys.slice(-9), '31'])
})

t('a directory that has changed in this period is not pruned', (ctx) => {
  const directory = ctx.tmp()
  for (const name of 'abc') writeFileSync(join(directory, name), '')
  utimesSync(directory, 1, 601)
  const { now } = Date
  ctx.after(() => void (Date.now = now))
  Date.now = () => 1_199_000
  assert.equal(makeRoom(directory, 1), [])
})

t('an entry that cannot be removed is named, and the others go', (ctx) => {
  const directory = ctx.tmp()
  for (const name of '12345') {
    writeFileSync(join(directory, name), '')
    utimesSync(join(directory, name), 1, Number(name))
  }
  const { rmSync } = fs
  const replace = (remove: typeof rmSync): void => {
    Object.assign(fs, { rmSync: remove })
    syncBuiltinESMExports()
  }
  ctx.after(() => replace(rmSync))
  // Without `recursive`, the removal of a directory fails even for root.
  replace((path) => rmSync(path === join(directory, '1') ? directory : path))
  const printed: unknown[] = []
  process.stderr.write = (text) => printed.push(text) > 0
  ctx.after(() => void Reflect.deleteProperty(process.stderr, 'write'))
  assert.equal(prune(directory, 2), ['2', '3'])
  assert.equal(readdirSync(directory), ['1', '4', '5'])
  assert.equal(printed, [`gridnode: cannot remove the old record ${directory}/1 (ERR_FS_EISDIR)\n`])
})
