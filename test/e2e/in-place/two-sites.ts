// Provides two embedded sites, and the directories of a user whose jobs run in place at the first.

import { spawnSync } from 'node:child_process'
import { existsSync, globSync, mkdirSync, readFileSync, truncateSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import type { BatchRow } from '../../../protocol/api/batch.ts'
import { eventually, type Context } from '../../harness.ts'
import { place, run, type Place } from '../batch-place.ts'
import type { Federation } from '../federation.ts'
import { sharedFederation } from '../shared-sites.ts'
import { program } from '../site.ts'

const twoSites = sharedFederation({
  inPlace: true,
  isRemote: true,
  sites: ['a', 'b'].map((name) => ({ name: `${name}.example`, cores: 2 })),
  set: { 'scheduler.sandbox': '"bubblewrap"', 'tariff.core_hour': '"1 cr"' },
})
let federation: Federation
let folder = ''
let places = 0

export async function openSites(ctx: Context): Promise<void> {
  if (spawnSync('bwrap', ['--version']).status !== 0) ctx.skip('needs bwrap')
  folder = ctx.tmp()
  mkdirSync(join(folder, 'home'))
  federation = await twoSites(ctx)
}

export const sites = () => federation.sites
export const ownHome = () => join(folder, 'home')
export const home = () => federation.sites[0]!

export function newPlace(files: Readonly<Record<string, string>> = {}, env = {}): Place {
  const here = place(folder, `work${places++}`, { node: home().directory, flavour: 'slurm' })
  for (const [name, text] of Object.entries(files)) writeFileSync(join(here.directory, name), text)
  return { ...here, env: { ...here.env, GRIDNODE_DIR: home().directory, ...env } }
}

export const read = ({ directory }: Place, name: string): string =>
  existsSync(join(directory, name)) ? readFileSync(join(directory, name), 'utf8') : ''
export const sbatch = (here: Place, ...args: string[]): string =>
  run(here, ['sbatch', '--parsable', ...args]).trim()
export const gridnode = (here: Place, ...args: string[]): string => run(here, [program, ...args])

export async function rowOf(id: string): Promise<BatchRow> {
  const rows = await home().client.get<readonly BatchRow[]>('/v1/batch', { state: 'all' })
  return rows.find(({ number }) => String(number) === id)!
}

export async function ended(id: string): Promise<BatchRow> {
  await eventually(async () => (await rowOf(id)).endedEpochMs !== undefined)
  return rowOf(id)
}

/** Occupies cores of the home until the returned function is called. */
export async function occupy(ctx: Context, cores: number): Promise<() => Promise<unknown>> {
  const here = newPlace()
  const options = `${here.env['GRIDNODE_BATCH_OPTIONS']} --sites=home`
  const script = 'touch started; until [ -e stop ] || [ ! -e started ]; do sleep 0.1; done'
  const id = sbatch(
    { ...here, env: { ...here.env, GRIDNODE_BATCH_OPTIONS: options } },
    `-c${cores}`,
    '--wrap',
    script,
  )
  await eventually(() => existsSync(join(here.directory, 'started')))
  const release = () => (writeFileSync(join(here.directory, 'stop'), ''), ended(id))
  ctx.after(release)
  return release
}

/** Returns a shell word for a path that no scanner can see. */
export const computed = (path: string): string => `"$(echo ${btoa(path)} | base64 -d)"`

export function remotePlace(): Place {
  const here = newPlace()
  const options = `${here.env['GRIDNODE_BATCH_OPTIONS']} --sites=remote`
  return { ...here, env: { ...here.env, GRIDNODE_BATCH_OPTIONS: options } }
}

export function put(path: string, text: string, sizeBytes = text.length): string {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text)
  truncateSync(path, sizeBytes)
  return path
}

export async function copiedBack(id: string) {
  await eventually(async () => (await ended(id)).copyBack?.tasksPending === 0)
  return rowOf(id)
}

/** Returns the directory of a checkpoint, and a script that names it only as an output. */
export function withCheckpoint(here: Place) {
  const directory = join(ownHome(), `${basename(here.directory)}-out`)
  put(`${directory}/last.pt`, 'epoch 40', 9 * 2 ** 20)
  put(join(here.directory, 'train.py'), '')
  const resume = `head -c 8 ${computed(`${directory}/last.pt`)} >resumed || echo none >resumed`
  return { directory, script: `python3 train.py --output_dir ${directory}; ${resume}` }
}

/** Returns shell code that waits for the file `go` in the task's `.gridnode`. */
export const pauseAs = (name: string): string =>
  `echo ${name} >.gridnode/paused; until [ -e .gridnode/go ]; do sleep 0.05; done`

/** Returns that directory at the second site, once the task waits. */
export async function pausedAs(name: string): Promise<string> {
  const find = () =>
    globSync(`${sites()[1]!.directory}/**/.gridnode/paused`).find(
      (one) => readFileSync(one, 'utf8') === `${name}\n`,
    )
  return dirname(await eventually(find))
}
