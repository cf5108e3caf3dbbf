// Builds the archive for machines without npm (`npm run archive`). It contains the compiled
// program, its native packages and Node for the build platform.
//
//   dist/gridnode-VERSION-linux-x64.tar.gz     unpack anywhere and run cli/gridnode

import { cpSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { basename, dirname, join, relative } from 'node:path'
import { recorderBinary } from '../../node/host/lookups/recorder-binary.ts'
import { loadAddon } from '../../node/system/addon.ts'
import { copyProgramFiles, readManifest } from '../base/program-files.ts'
import { clientBinary } from '../compat/server/client-binary.ts'
import { bundleProgram } from './bundle.ts'
import { runTool } from './run-tool.ts'

/** Makes the permissions independent of the builder's umask. */
export const installedMode = 'u+rw,go+r,go-w,a+X,a-s'

const platform = `${process.platform}-${process.arch}`

/** Builds the archive and returns its path. */
export async function writeArchive(
  root: string,
  directory: string,
  gzipLevel = 6,
): Promise<string> {
  mkdirSync(directory, { recursive: true })
  const scratch = mkdtempSync(join(directory, '.making-'))
  try {
    return packArchive(await stageProgram(root, scratch), directory, gzipLevel)
  } finally {
    rmSync(scratch, { recursive: true })
  }
}

/** Writes the contents of the archive to a new directory in `parent`, and returns its path. */
export async function stageProgram(root: string, parent: string): Promise<string> {
  const { version } = readManifest(root)
  const top = join(parent, `gridnode-${version}-${platform}`)
  const recorder = await recorderBinary()
  if (!recorder.ok) throw new Error(recorder.refusal.detail)
  const addon = loadAddon()
  if (!addon.ok) throw new Error(addon.refusal.detail)
  const client = clientBinary()
  if (!client.ok) throw new Error(client.refusal.detail)
  await bundleProgram(root, top)
  copyProgramFiles({ root, top, platform })
  const node = `node_modules/node-${platform}`
  cpSync(join(root, node), join(top, node), {
    recursive: true,
    filter: (path) => !['include', 'share'].includes(relative(join(root, node), path)),
  })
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

if (import.meta.main) {
  const root = join(import.meta.dirname, '../..')
  const archive = await writeArchive(root, join(root, 'dist'))
  process.stdout.write(`${archive}\n`)
}
