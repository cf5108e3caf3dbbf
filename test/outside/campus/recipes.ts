// Reads the recipes of docs/user/workflows.md, so that the tests run what users copy.

import { blocksOf, read, section } from '../../docs/pages.ts'
import { assert } from '../../harness.ts'

/** Returns the one block below the heading that contains `text`, without its final newline. */
export function recipe(heading: string, text: string): string {
  const part = section(read('docs/user/workflows.md'), (line) => line.endsWith(`# ${heading}`))
  const blocks = blocksOf(part).filter((block) => block.includes(text))
  assert.equal(blocks.length, 1, `the blocks with '${text}' in the section ${heading}`)
  return blocks[0]!.trimEnd()
}
