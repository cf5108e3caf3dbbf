// Stages the files that the DEB and the RPM install, and defines what both builders receive.

import { mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { Machine } from '../../../node/system/c-programs.ts'
import { runtimeDirectory } from '../../commands/remote/connect/node-runtime.ts'
import { runTool } from '../run-tool.ts'

export interface PackagePlan {
  /** A copy of the staged root directory, which the builder may change. */
  readonly tree: string
  /** Receives the package. */
  readonly directory: string
  readonly version: string
  readonly release: number
  readonly description: readonly string[]
  readonly license: string
  readonly isCompressed: boolean
  readonly machine: Machine
}

export const summary = 'Federation of batch clusters without a central server'

/** @param program the result of `stageProgram` */
export function stageTree({ program, tree }: { program: string; tree: string }): void {
  for (const path of ['opt', 'usr/bin', 'etc/gridnode/gridnode.d']) {
    mkdirSync(join(tree, path), { recursive: true })
  }
  runTool('cp', ['-al', program, join(tree, 'opt/gridnode')])
  // The packages depend on the system's libatomic, which receives its updates.
  rmSync(join(tree, 'opt/gridnode', runtimeDirectory, 'lib'), { recursive: true, force: true })
  symlinkSync('/opt/gridnode/cli/gridnode', join(tree, 'usr/bin/gridnode'))
  // The scratch directory may be mounted noexec.
  const gridnode = (...args: string[]): string =>
    runTool(process.execPath, [join(program, 'lib/main.js'), ...args])
  const read = (path: string): string => readFileSync(join(program, path), 'utf8')
  writeFiles(tree, {
    'opt/gridnode/data-directory': '/srv/gridnode\n',
    'usr/lib/systemd/system/gridnode.service': read('docs/deploy/systemd/gridnode.service'),
    'usr/lib/systemd/system/gridnode-agents.service': read(
      'docs/deploy/systemd/gridnode-agents.service',
    ),
    'usr/share/bash-completion/completions/gridnode': gridnode('completion', 'bash'),
    'usr/share/zsh/site-functions/_gridnode': gridnode('completion', 'zsh'),
    'usr/share/fish/vendor_completions.d/gridnode.fish': gridnode('completion', 'fish'),
    'usr/share/doc/gridnode/copyright':
      'The license of gridnode is in /opt/gridnode/LICENSE. The licenses of the bundled\n' +
      'software are in /opt/gridnode/lib/LICENCES.txt and /opt/gridnode/node_modules/.\n',
  })
  symlinkSync('/opt/gridnode/docs', join(tree, 'usr/share/doc/gridnode/manual'))
  gridnode('man', join(tree, 'usr/share/man'))
  runTool('gzip', ['-9', '--no-name', '--recursive', join(tree, 'usr/share/man')])
}

/** A file that starts with `#!` is executable. */
export function writeFiles(directory: string, files: Readonly<Record<string, string>>): void {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, path)), { recursive: true })
    writeFileSync(join(directory, path), text, { mode: text.startsWith('#!') ? 0o755 : 0o644 })
  }
}

/** Each script contains all steps, because some run while no file of the package is installed. */
export function maintainerScript(call: string): string {
  return `${readFileSync(join(import.meta.dirname, 'scripts.sh'), 'utf8')}\n${call}\n`
}
