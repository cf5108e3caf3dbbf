// Compares the words that the scan expands with those that bash passes to a program.

import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { assert, suite } from '../../../harness.ts'
import { always, fc } from '../../../property.ts'
import { scanIn } from './scan-fixture.ts'

const t = suite('word expansion in the script scan')

const variables = `A=one; B='two  words'; E=; P=/d/e.tar.gz; L=(x 'y z'); set -- p 'q r'\n`
// oxfmt-ignore
const pieces = [
  'a', 'b/', '=', ',', ':', '.', '-', '%', ' ', ' ', ' ', '\\\n', '\\ ', '\\#', 'x#y', '\\\\', '\\"',
  "\\'", '\\$A', "'$A'", '"$A"', '"$B"', '${B}', '${E}', '""', "''", `"a'b"`, `'a"b'`, '"\\$\\a\\\\"',
  "$'a\\tb'", '{a,b}', '{c,{d,e}f}', '{1..3}', '{08..10}', '{x}', '"{a,b}"', '"$@"', '"$*"', '"$2"',
  '$1', '$#', '"${@:2}"', '"${L[@]}"', '${L[1]}', '${L}', '${E:-d}', '"${U:-d e}"', '${A:+$P}',
  '${U-"$B"}', '${P%.*}', '${P%%.*}', '${P#*/}', '${P##*/}', '${P/e/f}', '${P//[.e]/_}', '${P/%gz/z}',
  '${P:3:4}', '${A^^}', '$(pwd)', '"$(basename "$P" .gz)"', '$(dirname $P)', '`echo $A`',
  '"$(cd .. && pwd)"', '$(printf %03d 7)', '$(echo $P | cut -d. -f2)', "$(echo $P | sed 's/.gz$//')",
  ' ~/x ', '"~"',
]

t('quotes, variables, braces and command substitutions expand as in bash', async (ctx) => {
  const home = ctx.tmp()
  const line = fc.array(fc.constantFrom(...pieces), { maxLength: 6 }).map((all) => all.join(''))
  const property = fc.property(fc.array(line, { minLength: 1, maxLength: 8 }), (lines) => {
    const script = variables + lines.map((words) => `show ${words} end\n`).join('')
    const scanned = scanIn(home, {}, script).commands.filter(({ words }) => words[0] === 'show')
    const show = `show() { printf '%s\\0' show "$@"; }\n`
    const options = { cwd: join(home, 'job'), env: { HOME: home, PATH: '/usr/bin:/bin' } }
    const output = execFileSync('bash', ['--norc', '-c', show + script], options).toString()
    assert.equal(
      scanned.flatMap(({ words }) => words),
      output.split('\0').slice(0, -1),
    )
  })
  await always(property, { numRuns: 40 })
})
