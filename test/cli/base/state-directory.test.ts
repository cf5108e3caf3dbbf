// Tests the bound on the directories of a user's state.

import { readdirSync, utimesSync } from 'node:fs'
import { join } from 'node:path'
import { stateDirectory } from '../../../cli/base/state-directory.ts'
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
