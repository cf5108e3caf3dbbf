// Publishes the system of a personal site's login node, because a job at a full cluster would keep
// the owner's jobs from leaving it [SETUP-5].

import { mkdir, open, readlink, rm, symlink } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import type { SystemLayer } from '../../../protocol/api/system-layer.ts'
import { configFileName, readConfig } from '../../config/config.ts'
import { lastLine } from '../../data/unpack-sandbox.ts'
import { run } from '../../scheduler/processes/exec.ts'
import { ignoring } from '../../system/failure.ts'
import type { SystemRules } from '../system/contents.ts'
import { layerDirectoryName, ownMachineMark } from '../system/published-system.ts'
import { packingJob } from './packing-job.ts'
import { parseReport, printPackages } from './script.ts'

const timeoutMs = 2 * 3_600_000

const packagesIn = (report: string): string =>
  ownMachineMark + (parseReport(report).get('packages')?.[0] ?? '')

/** Returns whether `publishOwnSystem` has packed the layer, and must do so again. */
export async function needsRenewal(
  { packages, suspended }: SystemLayer,
  signal: AbortSignal,
): Promise<boolean> {
  if (!packages.startsWith(ownMachineMark)) return false
  const { stdout } = await run(['sh', '-c', printPackages], { signal, timeoutMs })
  return suspended !== undefined || packages !== packagesIn(stdout)
}

export async function publishOwnSystem(
  directory: string,
  rules: SystemRules,
  signal: AbortSignal,
): Promise<void> {
  const { staging } = readConfig(join(directory, configFileName))
  const own = join(directory, layerDirectoryName)
  // The layer takes gigabytes, so it stays out of the home directory.
  const bulk = resolve(directory, staging.directory, layerDirectoryName)
  if (bulk !== own) await symlink(bulk, own).catch(ignoring('EEXIST'))
  const cwd = join((await readlink(own).catch(ignoring('EINVAL', 'ENOENT'))) ?? own, 'packing')
  const clean = () => rm(cwd, { recursive: true, force: true })
  await clean()
  await mkdir(join(cwd, '.gridnode'), { recursive: true, mode: 0o700 })
  try {
    const { script, collect } = packingJob(directory, rules)
    const { code, stdout, stderr } = await run(['nice', 'sh', '-c', script], {
      cwd,
      signal,
      timeoutMs,
    })
    if (code !== 0) throw new Error(`packing in ${cwd} failed: ${lastLine(stderr)}`)
    const peek: Parameters<typeof collect>[1] = async (name, { offset, bytesMax }) => {
      await using file = await open(join(cwd, '.gridnode', name))
      const { buffer, bytesRead } = await file.read(Buffer.alloc(bytesMax), 0, bytesMax, offset)
      return buffer.subarray(0, bytesRead)
    }
    await collect(new Map(parseReport(stdout)).set('packages', [packagesIn(stdout)]), peek, signal)
  } finally {
    await clean()
  }
}
