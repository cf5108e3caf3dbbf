// Builds the archive for machines without npm: `npm run archive [x64|arm64]`. It contains the
// compiled program, its native packages and Node, by default for this machine's architecture.
//
//   dist/gridnode-VERSION-linux-x64.tar.gz     unpack anywhere and run cli/gridnode

import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { architectures, machineOf, type Machine } from '../../node/system/c-programs.ts'
import { requirePrograms } from '../base/carried-programs.ts'
import { usageFailure } from '../base/failure.ts'
import { copyProgramFiles, readManifest } from '../base/program-files.ts'
import { linkNode, runtimeDirectory, writeNode } from '../commands/remote/connect/node-runtime.ts'
import { bundleProgram } from './bundle.ts'
import { runBuild, runTool } from './run-tool.ts'

/** Makes the permissions independent of the builder's umask. */
export const installedMode = 'u+rw,go+r,go-w,a+X,a-s'

/** @param words at most one architecture; the default is that of this machine */
export function targetOf(words: readonly string[] = []): Machine {
  const name = words.join(' ') || process.arch
  const machine = machineOf(name)
  if (machine === undefined) throw usageFailure(`expected x64 or arm64, but got '${name}'`)
  return machine
}

/** Builds the archive and returns its path. */
export async function writeArchive(
  root: string,
  directory: string,
  gzipLevel = 6,
  machine = targetOf(),
): Promise<string> {
  mkdirSync(directory, { recursive: true })
  const scratch = mkdtempSync(join(directory, '.making-'))
  try {
    return packArchive(await stageProgram(root, scratch, machine), directory, gzipLevel)
  } finally {
    rmSync(scratch, { recursive: true })
  }
}

/**
 * Writes the contents of the archive to a new directory in `parent`, and returns its path.
 *
 * @throws `no_compiler` if a program in C cannot be compiled for `machine`, or `no_node`
 */
export async function stageProgram(
  root: string,
  parent: string,
  machine = targetOf(),
): Promise<string> {
  const platform = `linux-${architectures[machine].node}`
  const top = join(parent, `gridnode-${readManifest(root).version}-${platform}`)
  await bundleProgram(root, top, undefined, requirePrograms([machine]))
  copyProgramFiles({ root, top, platform })
  await writeNode(join(top, runtimeDirectory), machine)
  linkNode(top)
  return top
}

/** @param top the result of `stageProgram` */
export function packArchive(top: string, directory: string, gzipLevel: number): string {
  const archive = join(directory, `${basename(top)}.tar.gz`)
  runTool('tar', [
    '--create',
    `--use-compress-program=gzip -${gzipLevel}`,
    `--file=${archive}`,
    `--directory=${dirname(top)}`,
    '--sort=name',
    '--owner=0',
    '--group=0',
    '--numeric-owner',
    `--mode=${installedMode}`,
    basename(top),
  ])
  return archive
}

async function main(words: readonly string[]): Promise<void> {
  const root = join(import.meta.dirname, '../..')
  const archive = await writeArchive(root, join(root, 'dist'), undefined, targetOf(words))
  process.stdout.write(`${archive}\n`)
}

if (import.meta.main) await runBuild(main)
