// Lists the large packages that a selection of test files needs, for .ci/run. A file needs a
// package if it, or a test module that it imports, mentions one of the package's programs.

import { withImports } from './files.ts'

const crossCompiler =
  process.arch === 'x64'
    ? 'gcc-aarch64-linux-gnu libc6-dev-arm64-cross'
    : 'gcc-x86-64-linux-gnu libc6-dev-amd64-cross'

/** Debian 12 packages, except for the last four, for which .ci/run runs scripts. */
const mentions: Readonly<Record<string, RegExp>> = {
  'slurmdbd mariadb-server': /accounting: true/,
  [`${crossCompiler} qemu-user`]: /compilerFor\(/,
  'user-mode-linux': /linux\.uml/,
  snakemake: /['"`]snakemake\b/,
  toil: /\btoil\b/,
  'fio gdb': /ioengine=io_uring/,
  nscd: /sbin\/nscd/,
  prometheus: /promtool/,
  'firefox-esr': /firefox/,
  'jupyter-notebook python3-ipykernel': /jupyter/,
  'python3-distributed': /\bdask\b|(from|import) distributed/,
  chromium: /(from |import\()'playwright-core/,
  htcondor: /GRIDNODE_TEST_HTCONDOR_PREFIX/,
  'data-tools': /GRIDNODE_TEST_DATA_TOOLS_PREFIX/,
  'center-basics': /GRIDNODE_TEST_CENTERS_PREFIX/,
  'center-applications': /import \{ allJobs \}|systems: '(un)?published'|install-software'/,
}
/** These directories mention programs without running them. */
const ignored = /^test\/(runner|fakes|fuzz|protocol|cli)\//

export const optionalPackages = Object.keys(mentions).flatMap((names) => names.split(' '))

export function packagesFor(root: string, paths: readonly string[]): string[] {
  const texts = [...withImports(root, paths)].flatMap(([path, text]) =>
    ignored.test(path) ? [] : text,
  )
  return Object.entries(mentions).flatMap(([names, pattern]) =>
    texts.some((text) => pattern.test(text)) ? names.split(' ') : [],
  )
}
