// Tests that a bundle behaves the same after its imports are rewritten.

import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { optimizeImports } from '../../../cli/build/bundle-imports.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('import optimization in the program bundle')

const files = {
  'package.json': '{"type":"module"}',
  'main.js': `import "./first.js";
import {
  name
} from "./named.js";
import "./shared.js";
import "./last.js";
console.log(name + " " + answer);
`,
  'first.js': 'console.log("first");\n',
  'named.js': `import "./first.js";
import "./shared.js";
import { default as path } from "node:path";
import {
  basename as basename2,
  sep
} from "node:path";
export var name = basename2(path.join(sep, "named"));
`,
  'shared.js': 'console.log("shared");\n',
  'last.js': 'console.log("last");\n',
}

t('only redundant imports are removed, and the evaluation order is preserved', (ctx) => {
  const directory = ctx.tmp()
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text)
  optimizeImports(directory, { answer: '42' })
  const output = execFileSync(process.execPath, [join(directory, 'main.js')], { encoding: 'utf8' })
  assert.equal(output, 'first\nshared\nlast\nnamed 42\n')
  const textOf = (name: string): string => readFileSync(join(directory, name), 'utf8')
  assert.equal([...textOf('main.js').match(/\w+(?=\.js)/g)!], ['first', 'named', 'last'])
  assert.match(textOf('named.js'), /^const \{[^}]*\} = process\.getBuiltinModule\("node:path"\)/)
  assert.equal(textOf('last.js'), files['last.js'])
})
