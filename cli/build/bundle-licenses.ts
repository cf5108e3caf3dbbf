// Collects the licenses of the bundled libraries. Most of them require their text to be distributed
// with every copy.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/** @param inputs the paths of all compiled files, relative to `root` */
export function licensesOf(root: string, inputs: readonly string[]): string {
  const directories = inputs.flatMap(
    (path) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? [],
  )
  const texts = [...new Set(directories)]
    .toSorted()
    .map((directory) => licenseOf(join(root, directory)))
  return texts.join(`\n${'-'.repeat(80)}\n\n`)
}

function licenseOf(directory: string): string {
  const { name, version, license } = JSON.parse(
    readFileSync(join(directory, 'package.json'), 'utf8'),
  ) as { name: string; version: string; license?: string }
  const files = readdirSync(directory).filter((file) => /^(licen[cs]e|copying|notice)/i.test(file))
  const texts = files.toSorted().map((file) => readFileSync(join(directory, file), 'utf8').trim())
  return `${[`${name} ${version} (${license ?? 'see below'})`, ...texts].join('\n\n')}\n`
}
