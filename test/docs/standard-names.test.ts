// Checks that guides, help texts and messages name commands only in their standard form.

import { otherNames, resolveCommand } from '../../cli/base/command.ts'
import { commandTable } from '../../cli/command-table.ts'
import { adminCommand, standardPrefixes } from '../../protocol/api/admin-command.ts'
import { assert, suite } from '../harness.ts'
import { documents, read, sourcesBelow } from './pages.ts'

const t = suite('standard command names')

t('guides and messages teach no alias', () => {
  const aliases = Object.entries(commandTable)
    .flatMap(([name, { replacedBy }]) => (replacedBy ? [name] : otherNames(commandTable, name)))
    .concat('billing ledger receipt', 'open --as')
  // A command is quoted, indented or follows a prompt, unlike "another gridnode federation".
  const command = `(?:['"\`>(]|[ $:;|&] |\\b(?:with|run|use|see) )gridnode (?:help )?`
  const pattern = new RegExp(`${command}(?:${aliases.join('|')})(?![\\w-])|--may(?![\\w-])`, 'i')
  const sources = ['cli', 'node', 'protocol'].flatMap(sourcesBelow)
  const exempt = /^docs\/(reference\/|CHANGELOG)|^cli\/commands\/explain\.ts$|market-records/
  const found = [...documents(), ...sources].filter((path) => !exempt.test(path)).flatMap((path) =>
    read(path).split('\n')
      .filter((line) => !/^\s*(\/\/|\/?\*+ )/.test(line) && pattern.test(line))
      // The first command of an upgrade runs the old program.
      .filter((line) => !line.endsWith('# works in every version'))
      .map((line) => `${path}: ${line.trim()}`))
  assert.equal(found, [])
})

t('the admin log shows stored commands under their standard names', () => {
  for (const [stored, standard] of Object.entries(standardPrefixes)) {
    assert.ok(standard.startsWith(resolveCommand(commandTable, stored.split(' '))!.title), stored)
  }
  assert.equal(['people forget eve', 'reload', 'users link drain'].map(adminCommand), // verbatim
    ['gridnode users remove eve', 'gridnode admin reload', 'gridnode users link drain'])
})
