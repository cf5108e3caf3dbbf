// Decides whether a job would get at another site what its home sets up for it: the versions of its
// modules, and what prologs and plugins add. If not, the job stays.

import type { ProbedAdditions } from '../../../../protocol/rules/jobs/platform/home-facts.ts'
import { requiredRepositories } from '../../../../protocol/scripts/script-modules.ts'
import type { Context } from '../../../base/command.ts'
import { messageOf } from '../../../base/failure.ts'
import type { Obstacle } from '../../share/share-draft.ts'
import { exists } from '../file-lookup.ts'
import { addedUse, jobUses, lackedAdditions, type JobLine, type JobText } from './added-uses.ts'
import { provide, type AddedJob, type Provided } from './known-additions.ts'
import { runModules } from './module-login.ts'
import {
  moduleSteps,
  moduleVersions,
  unlistedLoad,
  type ModuleJob,
  type ModuleVersions,
} from './module-versions.ts'
import { cached } from './recent.ts'
import { siteAdditions } from './site-additions.ts'

export interface SetupRequest extends Omit<JobText & ModuleJob & AddedJob, 'lines'> {
  readonly probed?: ProbedAdditions | undefined
  readonly args: readonly string[]
  /** The files that the scan has read, by path. */
  readonly texts: ReadonlyMap<string, string>
  /** The value of `scheduler.kind`. */
  readonly scheduler: string
  /** Set if the job takes its modules along: the variables that they define. */
  readonly moduleVariables?: readonly string[] | undefined
}

export interface HomeSetup {
  readonly obstacles: readonly Obstacle[]
  readonly provided?: Provided
  /** [VAR-14] The variables of the home's prologs that no other site provides. */
  readonly lacked?: readonly string[]
  /** A prolog sets TMPDIR, whatever its value at the submission. */
  readonly replacesTemporary?: boolean
  /** The script for other sites, and the modules that they must have in exactly these versions. */
  readonly pinned?: { readonly script: string; readonly modules: readonly string[] }
}

/** @param context runs the scheduler's commands */
export async function homeSetup(context: Context, request: SetupRequest): Promise<HomeSetup> {
  const { scan, env, scheduler, probed } = request
  const job = { ...request, lines: linesOf(request) }
  const { versions, variables } = request.moduleVariables
    ? { versions: { kind: 'sent' } as const, variables: request.moduleVariables }
    : await modulesOf(context, job)
  const uses = jobUses(job)
  // Software that the home lacks may set any variable.
  const isForeign =
    versions.kind === 'lacking' ||
    requiredRepositories(scan).some((one) => !exists(`/cvmfs/${one}`))
  const isDefined = (name: string): boolean =>
    isForeign || env[name] !== undefined || variables.includes(name)
  const site = await cached(context, `${scheduler} ${probed?.epochMs}`, () =>
    siteAdditions(context, scheduler, probed),
  )
  const provided = site ? provide(site.known ?? [], uses, request) : undefined
  const added = site && addedUse(uses, site, { scan, isDefined, provided: provided?.names })
  return {
    ...(site &&
      provided && {
        provided,
        lacked: lackedAdditions(uses, site, { provided: provided.names, isDefined }),
      }),
    replacesTemporary: !!site?.known?.some(
      ({ name, replaces }) => name === 'TMPDIR' && replaces === 'always',
    ),
    obstacles: [added ?? [], versions.kind === 'unknown' ? versions.obstacle : []].flat(),
    ...(versions.kind === 'known' && { pinned: versions }),
  }
}

async function modulesOf(
  context: Context,
  job: ModuleJob,
): Promise<{ readonly versions: ModuleVersions; readonly variables: readonly string[] }> {
  const stays = (obstacle: Obstacle) => ({ kind: 'unknown', obstacle }) as const
  const steps = moduleSteps(job)
  if (!steps.commands.some(([action]) => action === 'load')) {
    const obstacle = unlistedLoad(job)
    const known = { kind: 'known', script: job.script, modules: [] } as const
    return { versions: obstacle ? stays(obstacle) : known, variables: [] }
  }
  const run = await cached(context, JSON.stringify(steps), () => runModules(steps)).catch(messageOf)
  if (typeof run !== 'string')
    return { versions: moduleVersions(job, run), variables: Object.keys(run.states.at(-1)!.env) }
  const text = `the versions of its modules cannot be determined (${run})`
  return { versions: stays({ text }), variables: [] }
}

export function linesOf({ script, args, scan, texts }: Omit<SetupRequest, 'scheduler'>): JobLine[] {
  const shell = new Map(scan.scripts.map(({ file, lines }) => [file, lines]))
  const numbered = (text: string) =>
    text.split('\n').map((one, at) => ({ text: one, line: at + 1 }))
  return [
    ...[['', script] as const, ...texts].flatMap(([file, text]) =>
      (shell.get(file) ?? numbered(text)).map((one) => ({ ...one, file })),
    ),
    ...args.map((text) => ({ text, file: '', line: 0 })),
  ]
}
