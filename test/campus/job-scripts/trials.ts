// Runs a job script in a copy of its folder, and compares its changes with those of a reference run.

import { createHash } from 'node:crypto'
import { readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { join } from 'node:path'
import type { Ran } from '../../e2e/command.ts'
import { eventually } from '../../harness.ts'
import type { Campus, CampusSite, Flavour, User } from '../campus.ts'
import { checkoutMount } from '../software.ts'
import type { JobScript } from './scripts.ts'

/** Contents by relative path. */
type Files = Readonly<Record<string, string>>

export interface Outcome extends Ran {
  /** The files that the job added, changed or deleted. */
  readonly changes: Files
}

export const waitOptions: Readonly<Record<Flavour, string>> = {
  slurm: '-W',
  posix: '-W block=true',
  torque: '',
  grid_engine: '-sync y',
  lsf: '-K',
}

/** Installs a module that no other site has. */
export function installSolver(site: CampusSite): void {
  const root = site.user('root')
  root.write('/apps/solver/solve', '#!/bin/sh\necho converged\n')
  root.write('/apps/modulefiles/licensed-solver/9', '#%Module1.0\nprepend-path PATH /apps/solver\n')
}

export function faultOf(
  outcome: Outcome,
  reference: Outcome,
  warning?: RegExp,
): string | undefined {
  const { code, err, changes } = outcome
  if (warning) return warning.test(err) ? undefined : `expected ${warning}, got '${err}'`
  const differences = [...new Set([...Object.keys(reference.changes), ...Object.keys(changes)])]
    .filter((path) => reference.changes[path] !== changes[path])
    .map(
      (path) =>
        `  ${path}: expected ${JSON.stringify(reference.changes[path])}, ` +
        `got ${JSON.stringify(changes[path])}`,
    )
  if (code === 0 && differences.length === 0) return undefined
  return [`exit code ${code}, stderr '${err}'`, ...differences].join('\n')
}

export async function runPlain(
  campus: Campus,
  script: JobScript,
  submit: string,
): Promise<Outcome> {
  const flavour = script.flavour === 'grid_engine' ? 'grid_engine' : 'slurm'
  const site = campus.site(flavour === 'slurm' ? 'slurm' : 'sge')
  return await observe(script, site, 'plain', async (ada, cwd) => {
    let ran: Ran | undefined
    const ended = ada
      .attempt(submit, { cwd, env: { WAIT: waitOptions[flavour] } })
      .then((result) => (ran = result))
    if (script.name === 'requeue')
      await eventually(async () => ran ?? (await releaseRequeued(site)))
    return await ended
  })
}

/** Slurm delays a requeued job by two minutes, unless an administrator lifts the delay. */
async function releaseRequeued(site: CampusSite): Promise<boolean> {
  // Its node rejects a new start within the second of the requeue.
  const released = await site.user('root').run(`
    squeue -h -u ada -t PENDING -o '%i %r' | while read -r job reason; do
      [[ $reason != BeginTime ]] || { scontrol update job=$job StartTime=now+2 && echo $job; }
    done`)
  return released !== ''
}

/** Runs `submit` in a fresh copy of the script's folder. */
export async function observe(
  script: JobScript,
  site: CampusSite,
  label: string,
  submit: (ada: User, cwd: string) => Promise<Ran>,
): Promise<Outcome> {
  const ada = site.user('ada')
  const cwd = await copyFixture(site, script.folder ?? script.name, `${script.name}-${label}`)
  if (script.prepare) await ada.run(`set -e; ${script.prepare}`, { cwd })
  const before = filesIn(ada.path(cwd))
  const ran = await submit(ada, cwd)
  const after = filesIn(ada.path(cwd))
  const changes = Object.keys({ ...before, ...after })
    // An environment is read-only at a host, so Python caches no bytecode in it.
    .filter((path) => before[path] !== after[path] && !/^\.venv\/.*\.pyc$/.test(path))
    .map((path) => {
      // Compiled Python contains the path and the time of its source.
      const isVolatile = path.endsWith('.pyc') || script.volatile?.includes(path)
      return [withoutJobId(path), isVolatile ? '(present)' : (after[path] ?? '(deleted)')] as const
    })
  return { ...ran, changes: Object.fromEntries(changes) }
}

/** Returns the copy's path, relative to ada's home directory. */
export async function copyFixture(site: CampusSite, folder: string, name: string): Promise<string> {
  const target = `${site.user('ada').home}/${name}`
  await site.user('root').run(`cp -r ${checkoutMount}/test/fixtures/job-scripts/${folder} ${target}
    chmod -R go+rX ${target} && chown -R ada: ${target}`)
  return name
}

function filesIn(directory: string, prefix = ''): Files {
  return Object.fromEntries(
    readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
      const [path, name] = [join(directory, entry.name), prefix + entry.name]
      if (entry.isDirectory()) return Object.entries(filesIn(path, `${name}/`))
      if (entry.isSymbolicLink()) return [[name, `(link to ${readlinkSync(path)})`] as const]
      const bytes = readFileSync(path)
      const digest = (): string => `(binary ${createHash('sha256').update(bytes).digest('hex')})`
      return [[name, bytes.includes(0) ? digest() : bytes.toString()] as const]
    }),
  )
}

/** Job ids differ between schedulers. The index of an array task stays in the name. */
function withoutJobId(path: string): string {
  return path.replace(/\d+(?=(_\d+)?\.out$)|(?<=\.p?[oe])\d+|(?<=^output\.)\d+/, 'ID')
}
