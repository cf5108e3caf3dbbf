// Collects the licences of the libraries that are compiled into the program. Most of them ask that
// their text goes with each copy.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/** @param inputs the paths of all compiled files, relative to `root` */
export function licensesOf(root: string, inputs: readonly string[]): string {
  const folders = inputs.flatMap(
    (path) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? [],
  )
  const texts = [...new Set(folders)].toSorted().map((folder) => licenseOf(join(root, folder)))
  return texts.join(`\n${'-'.repeat(80)}\n\n`)
}

function licenseOf(folder: string): string {
  const { name, version, license } = JSON.parse(
    readFileSync(join(folder, 'package.json'), 'utf8'),
  ) as { name: string; version: string; license?: string }
  const files = readdirSync(folder).filter((file) => /^(licen[cs]e|copying|notice)/i.test(file))
  const texts = files.toSorted().map((file) => readFileSync(join(folder, file), 'utf8').trim())
  return `${[`${name} ${version} (${license ?? 'see below'})`, ...texts].join('\n\n')}\n`
}
