// Reads the examples of docs/user/, so that the tests run what users copy.

import { assert } from '../harness.ts'
import { blocksOf, readGuide, section } from './pages.ts'

interface Example {
  /** The section's job script, if it has one, under the name that the text gives it. */
  readonly files: Readonly<Record<string, string>>
  readonly commands: readonly string[]
}

/** Returns the example below a heading, without those of its subsections. */
export function guideExample(heading: string): Example {
  const [text = ''] = section(readGuide('user'), (line) => line.endsWith(`# ${heading}`))
    .split(/\n(?=#)/)
  const script = blocksOf(text).find((block) => block.startsWith('#!'))
  const commands = text.match(/(?<=^ {4}\$ ).*/gm)
  assert.ok(commands, `the user guide has commands below '${heading}'`)
  return { files: script ? { [/`(\w+\.sh)`/.exec(text)![1]!]: script } : {}, commands }
}
