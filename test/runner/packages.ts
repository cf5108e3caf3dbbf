// Lists the large packages that a selection of test files needs, for .ci/run. A file needs a
// package if it, or a test module that it imports, mentions one of the package's programs.

import { existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

/** Debian 12 packages, except for the last four, for which .ci/run runs scripts. */
const mentions: Readonly<Record<string, RegExp>> = {
  'slurmdbd mariadb-server': /accounting: true/,
  'user-mode-linux': /linux\.uml/,
  snakemake: /['"`]snakemake\b/,
  toil: /\btoil\b/,
  prometheus: /promtool/,
  'firefox-esr': /firefox/,
  'jupyter-notebook python3-ipykernel': /jupyter/,
  'python3-distributed': /\bdask\b|(from|import) distributed/,
  rpm: /rpmbuild|'rpm'/,
  htcondor: /GRIDNODE_TEST_HTCONDOR_PREFIX/,
  'data-tools': /GRIDNODE_TEST_DATA_TOOLS_PREFIX/,
  'center-basics': /GRIDNODE_TEST_CENTERS_PREFIX/,
  'center-applications': /outcomeSuite\(.*allJobs\)/,
}
/** These directories mention programs without running them. */
const ignored = /^test\/(runner|fakes|fuzz|protocol|cli\/compat\/slurm)\//

export const optionalPackages = Object.keys(mentions).flatMap((names) => names.split(' '))

export function packagesFor(root: string, paths: readonly string[]): string[] {
  const modules = new Set(paths)
  const texts: string[] = []
  for (const path of modules) {
    if (!path.startsWith('test/') || !existsSync(join(root, path))) continue
    const text = readFileSync(join(root, path), 'utf8')
    if (!ignored.test(path)) texts.push(text)
    for (const [, target] of text.matchAll(/(?:from |import[ (])'(\.[^']+)'/g)) {
      modules.add(join(dirname(path), target!))
    }
  }
  return Object.entries(mentions).flatMap(([names, pattern]) =>
    texts.some((text) => pattern.test(text)) ? names.split(' ') : [],
  )
}
