// Writes generated pages to a directory, and finds and removes those that are no longer generated.

import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { generatedNote, type Pages } from './markdown.ts'

/** Returns the Markdown files below `directory` that are not among `pages`. */
export function otherPages(directory: string, pages: Pages): string[] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.md') && !Object.hasOwn(pages, path))
}

/** Returns the obsolete pages that it has removed. A page that was written by hand remains. */
export async function writePages(directory: string, pages: Pages): Promise<string[]> {
  for (const [path, make] of Object.entries(pages)) {
    mkdirSync(dirname(join(directory, path)), { recursive: true })
    writeFileSync(join(directory, path), await make())
  }
  const obsolete = otherPages(directory, pages)
    .filter((path) => readFileSync(join(directory, path), 'utf8').includes(generatedNote))
  for (const path of obsolete) rmSync(join(directory, path))
  return obsolete
}
