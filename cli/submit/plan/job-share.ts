// Plans what is sent with a job, for `submit` and the batch commands: scans the script, applies the
// site's policy and the user's `--share`, and decides whether the job must run at its home.
//
// Invariant: a job that uses a path in `data.no_export` has the place `home`, or is not submitted.

import { userInfo } from 'node:os'
import { resolve } from 'node:path'
import { secretIn } from '../../../node/packing/secret-text.ts'
import type { SharePolicy } from '../../../protocol/api/quotes.ts'
import { isScheduled, mayRunInPlace, type Handling } from '../../../protocol/handling/handling.ts'
import {
  isInside,
  isMountPoint,
  rootsError,
  treePathOf,
} from '../../../protocol/rules/jobs/roots.ts'
import type { AsOwner } from '../../../protocol/rules/jobs/users/as-owner.ts'
import { formatDirectiveError } from '../../../protocol/scripts/directives.ts'
import {
  planSelection,
  type Home,
  type SelectionPlan,
} from '../../../protocol/scripts/node-selection.ts'
import type { JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import { scriptFacts } from '../../../protocol/scripts/script-facts.ts'
import type { Scan } from '../../../protocol/scripts/shell/scan-result.ts'
import type { NamedPath } from '../../../protocol/scripts/shell/scan-result.ts'
import type { Context } from '../../base/command.ts'
import { failure, staying, usageFailure } from '../../base/failure.ts'
import type { Terminal } from '../../base/terminal.ts'
import { userName } from '../../base/user-key.ts'
import { resolveLinks, statusOf } from '../local-paths.ts'
import { toilVariables, workerFiles } from '../secrets/worker-files.ts'
import { addCoordination } from '../share/coordination.ts'
import { requireHome } from '../share/no-export.ts'
import { openPathRules } from '../share/path-rules.ts'
import { datasetsOf } from '../share/plan-datasets.ts'
import {
  keepAtHome,
  mayStayInPlace,
  returnsOnMiss,
  type Draft,
  type Obstacle,
  type PlanRequest,
} from '../share/share-draft.ts'
import {
  sizeLimitsOf,
  listedPaths,
  sharePolicy,
  storageDirectories,
  topOf,
} from '../share/share-settings.ts'
import { findSoftware } from '../software/find-software.ts'
import type { FoundSoftware } from '../software/found-software.ts'
import { homeNames, type HomeNames } from '../software/home-setup/home-names.ts'
import type { HomeSetup } from '../software/home-setup/home-setup.ts'
import type { SoftwarePlan, SoftwareSnapshot } from '../software/site-layers/sent-software.ts'
import { listedLayerOf, settledPolicy } from '../software/site-layers/site-layers.ts'
import {
  homeVariables,
  isChecked,
  isLikeHome,
  logicalDirectoryOf,
  referencedLogin,
  referencedVariables,
} from './home-variables.ts'
import { setupFor } from './job-setup.ts'
import { mpiVariables } from './mpi-plugin.ts'
import { planShare } from './plan-share.ts'
import { supplyOf, undeclaredObstacle } from './plan-supply.ts'
import { scanForAnyTask, scanWithStartup, workTreeOf, type ScannedWork } from './scan-work.ts'
import { addUnreadDirectives, addWorkflowSubmissions } from './scheduler-uses.ts'
import { sessionSettings, type SessionSettings } from './session-settings.ts'
import { arrange, type Arrangement } from './share-layout.ts'
import { platformOf, variablesFor, ownerFacts } from './share-options.ts'

export interface ShareRequest extends ScannedWork {
  readonly sends: PlanRequest['sends']
  /** The real paths of the files that `--in` sends. */
  readonly inputs?: readonly string[]
  /** The paths that `#GRID --in` of a batch command names. They are sent with the directory. */
  readonly declared?: readonly string[]
  /** Whether the job gets a path of its directory in another way, or creates it. */
  readonly isProvided?: (named: NamedPath) => boolean
  /** The real path of a local image. */
  readonly image?: string
  /** The task does not see its directory at the path `directory`, so it cannot have roots. */
  readonly isMoved?: boolean
  /** [MISS-8] A job of `gridnode submit` that is checked. */
  readonly isCheckedSubmit?: boolean
  /** Its command requests no record, whatever its handling. */
  readonly isUnchecked?: boolean
  readonly handling: Handling
  readonly missedPaths?: readonly string[]
  /** The site's policy, if the caller has it. */
  readonly policy?: SharePolicy
  /** [OWNER-1] Set if the tasks at the home see all of the user's files. */
  readonly asOwner?: AsOwner | undefined
  /** Set if the job is in its home's scheduler, whatever its place. It runs that scheduler's commands. */
  readonly queuedBy?: Context | undefined
}

export interface JobShare extends Arrangement {
  readonly draft: Draft
  /** `texts` are the files that the scan has read. */
  readonly work: ScannedWork & { readonly texts: readonly string[] }
  /** The variables of the user's start-up files, if the job starts with those of a login. */
  readonly login: Terminal['env']
  readonly policy: SharePolicy
  /** The job script, with the versions that its modules have at the home. */
  readonly script: string
  /** The job's options, with its place, its platform and the variables that lead to its roots. */
  readonly options: JobOptions
  /** Whether the user has chosen the home, so that nothing needs to explain it. */
  readonly isHomeChosen: boolean
  /** [VAR-14] The variables that the job has only at its home, from a prolog. */
  readonly homeAdditions: readonly string[]
  readonly temporary: SessionSettings['temporary']
  /** Set if the job takes its home's software along. */
  readonly software?: SoftwareSnapshot
}

const noSoftware: FoundSoftware = {
  installations: [],
  paths: [],
  shellSetup: '',
  needsShellSetup: false,
  needsDistribution: false,
  systemPrograms: [],
  obstacles: [],
  variables: {},
  programs: [],
}

/** @throws CommandFailure `usage`, `no_export`, `not_portable`, `share_too_large`, `no_input` */
export async function planJobShare(context: Context, request: ShareRequest): Promise<JobShare> {
  const { terminal } = context
  const { options, directory, sends, script, inheritsEnvironment, handling } = request
  const { sites = [], noShare = false } = options
  const listed = listedPaths(options, terminal)
  const sharedFiles = listed.map(({ path }) => path).filter((path) => statusOf(path)?.isFile())
  const named = [...(request.declared ?? []), ...sharedFiles]
  const top = sends === 'directory' ? topOf(directory, listed) : directory
  const scanRules = openPathRules(top, terminal, named)
  const { env, scanned, login, texts } = scanWithStartup(
    { ...request, user: userName(terminal) },
    terminal.env,
    scanRules,
  )
  const ofWorker = workerFiles(scanned, inheritsEnvironment)
  const declared = [...named, ...ofWorker]
  const emptied = ofWorker.filter((path) => path.endsWith(toilVariables))
  const rules = declared.length > named.length ? openPathRules(top, terminal, declared) : scanRules
  const scan = {
    ...scanned,
    paths: scanned.paths.filter((one) => !request.isProvided?.(one)),
  }

  const hasImage = options.image !== undefined
  if (hasImage) requireInside(listed.slice(0, options.share?.length ?? 0), top)
  const policy = asSeenBy(request.asOwner, await policyFor(context, request, scan))
  const isHomeChosen = options.place === 'home' || (sites.length === 1 && sites[0] === policy.site)
  const mayStay = options.place !== 'remote' && (sites.length === 0 || sites.includes(policy.site))
  const names = homeNames(policy, options, request.queuedBy !== undefined)
  const selection = names ? undefined : selectionAt(policy, options)
  const mustStay =
    isHomeChosen ||
    names?.kind === 'stays' ||
    (selection !== undefined && selection.kind !== 'ignored')
  const isOverridden = hasImage || (!mustStay && (options.place === 'anywhere' || noShare))
  // At a home without a sandbox, a job that its owner keeps there reads the originals.
  const needsNoRoots = noShare || (isHomeChosen && policy.homeAccess !== 'sandbox')
  const canHaveRoots =
    policy.isOffered && !hasImage && !request.isMoved && [rules.home, top].every(isMountPoint)
  const extra = listed.filter(({ path, isReadOnly }) => isReadOnly || path !== top)
  const { licensedPaths = [] } = policy.software ?? {}
  const base: PlanRequest = {
    scan,
    software: hasImage
      ? noSoftware
      : findSoftware(scan, { env, directory, inheritsEnvironment, script }),
    rules,
    top,
    sends,
    listed: extra,
    knownSupply: isHomeChosen
      ? undefined
      : supplyOf({ ...request, declared }, { scan, top, ...rules }, listed),
    workTree: workTreeOf(scan, directory),
    storage: storageDirectories(terminal),
    ...sizeLimitsOf(terminal, policy),
    spoolBytesMax: policy.spoolBytesMax,
    datasets: datasetsOf(policy),
    missedPaths: request.missedPaths ?? [],
    isArray: options.array !== undefined,
    isConfined: !canHaveRoots || (needsNoRoots && extra.length === 0),
    isListedOnly: noShare,
    skipped: request.image === undefined ? [] : [request.image],

    homeAccess: mayStay && !isOverridden ? policy.homeAccess : 'none',
    handling,
    isOverridden,
    hasDeclaredInputs: scan.declaresInputs || !!request.declared?.length,
    runsAsUser: [userInfo().username, 'root'].includes(policy.account),
    noExport: [...policy.noExport.map((path) => resolveLinks(path).real), ...licensedPaths],
    exportedSoftware: policy.exportedSoftware.map((path) => resolveLinks(path).real),
  }
  const work = { ...request, scan, env, texts, own: [top, rules.home] }
  const canStay = mayStay && policy.homeAccess !== 'none'
  const hasRoots = !base.isConfined && !noShare
  const setup = await setupFor(context, work, { policy, isHomeChosen, canStay, hasRoots })
  const mayHaveLinks = isLikeHome(request) && hasRoots
  const logical = mayHaveLinks ? logicalDirectoryOf(request, terminal.env) : undefined
  const links = [
    ...extra.flatMap((one) => one.links),
    ...(logical ? resolveLinks(logical).links : []),
  ]
  const job = {
    links,
    logical,
    request,
    terminal,
    env,
    scanned,
    policy,
    declared,
    emptied: emptied.map((path) => resolveLinks(path).real),
    isHomeChosen,
    canStay,
    login,
    texts,
    names,
    selection,
    setup,
    session: isChecked(request) ? sessionSettings(work, setup) : { obstacles: [] },
  }
  const { sent, ...rest } = setup
  const withSoftware =
    sent &&
    draftOf({ ...base, software: sent.found, siteLayers: sent.layers.map(listedLayerOf) }, job)
  if (withSoftware?.obstacles.length === 0) return completed(withSoftware, job)
  // A job that stays has the originals of the site's software.
  const first = draftOf(base, job)
  return completed(atHome(base, first, withSoftware || first, job), { ...job, setup: rest })
}

/** Plans a job again if `decisive` keeps it at its home, where a copy has all of its files. */
function atHome(base: PlanRequest, first: Draft, decisive: Draft, job: Decided): Draft {
  if (decisive.obstacles.length === 0) return first
  const isConfined = base.isConfined || base.homeAccess === 'plain'
  const needsAll = base.knownSupply !== undefined && !mayRunInPlace(base.handling)
  const knownSupply = needsAll ? undefined : base.knownSupply
  const isSame = isConfined === base.isConfined && !needsAll
  const draft = isSame ? first : draftOf({ ...base, isConfined, knownSupply }, job)
  const stays = decisive === first && draft.obstacles.length > 0
  return stays ? draft : { ...draft, obstacles: decisive.obstacles }
}

/** `--share` must apply. GRIDNODE_SHARE, whose entries follow, applies only where it can. */
function requireInside(listed: PlanRequest['listed'], top: string): void {
  const outside = listed.find(({ path }) => !isInside(path, top))
  if (outside)
    throw usageFailure(`cannot share ${outside.path} with a job in an image; send it with --in`)
}

/** Plans the job's paths, and adds its other reasons to stay. */
function draftOf(given: PlanRequest, job: Decided): Draft {
  const { request, terminal, env, scanned, policy, names, selection, setup } = job
  const { top, sends, rules } = given
  const { options } = request
  const { licensedPaths = [] } = policy.software ?? {}
  const draft = planShare(given)
  const spellsDirectory = sends !== 'directory' && namesDirectory(scanned, request)
  if (spellsDirectory && given.isConfined && !request.isMoved) {
    keepAtHome(draft, {
      text: `the job refers to ${top} by its absolute path, which no other site provides`,
      cause: { code: 'host_ability', subject: 'roots' },
    })
  }
  // A native job should also write below its owner's HOME, as it would in its scheduler.
  const isNative = isScheduled(given.handling) && returnsOnMiss(given)
  const isAskedFor = (isNative || !!request.isCheckedSubmit) && !given.isConfined
  draft.needsHome ||= spellsDirectory || usesUserName(draft, env) || isAskedFor

  const homeLinks = resolveLinks(resolve(terminal.env['HOME'] || rules.home)).links
  if (draft.needsHome || draft.layers.length > 0) draft.passedLinks.push(...homeLinks)
  if (given.siteLayers) draft.passedLinks.push(...setup.sent!.links)
  draft.passedLinks.push(...job.links)
  addCoordination(draft, options, () => scanForAnyTask(request, terminal.env, rules))
  // Any other job is not planned if it has such a reason.
  if (!mayRunInPlace(given.handling))
    for (const { text, cause } of given.handling.stays)
      keepAtHome(draft, { text, ...(cause && { cause }) })
  if (!options.maySubmit) addWorkflowSubmissions(draft, env)
  if (request.dialect === undefined) addUnreadDirectives(draft, request.script)
  draft.obstacles.push(...setup.obstacles, ...job.session.obstacles)
  if (setup.obstacle) draft.obstacles.unshift(setup.obstacle)
  requireHome(draft, { ...request, licensedPaths }, job.canStay)
  if (!job.canStay && !request.queuedBy) refuse(setup.obstacles)
  // A copy at the home lacks these settings too.
  if (!mayRunInPlace(given.handling)) refuse(job.session.obstacles)
  const undeclared = undeclaredObstacle(draft)
  if (undeclared && mayStayInPlace(draft) && job.canStay) draft.obstacles.push(undeclared)
  else if (undeclared) refuse([undeclared])
  if (names?.kind === 'stays') draft.obstacles.unshift(names.obstacle)
  if (selection) addSelection(draft, selection, job.isHomeChosen)
  return draft
}

/** No record shows these differences, so a job that cannot stay for them must not run. */
function refuse([obstacle]: readonly Obstacle[]): void {
  if (!obstacle) return
  const { cause, text, advice } = obstacle
  const reason = advice ? `${text}; ${advice}` : text
  throw staying(cause, `the job's result could differ from that of a plain run: ${reason}`)
}

interface Decided {
  readonly request: ShareRequest
  readonly scanned: Scan
  readonly links: Draft['passedLinks']
  readonly logical: string | undefined
  readonly canStay: boolean
  readonly selection: SelectionPlan | undefined
  readonly terminal: Terminal
  /** The variables with which the job starts. */
  readonly env: Terminal['env']
  readonly policy: SharePolicy
  readonly declared: readonly string[]
  readonly emptied: readonly string[]
  readonly isHomeChosen: boolean
  readonly login: JobShare['login']
  readonly texts: ReadonlyMap<string, string>
  readonly setup: HomeSetup & SoftwarePlan
  readonly session: SessionSettings
  readonly names: HomeNames | undefined
}

/** Arranges the paths, and adds the job's place, platform and variables. */
function completed(draft: Draft, decided: Decided): JobShare {
  const { request, terminal, env, policy, declared, emptied, isHomeChosen, login, setup } = decided
  const { options, script, inheritsEnvironment } = request
  const { sent } = setup
  const hasImage = options.image !== undefined
  const arranged = arrange(draft, { keepsLinks: draft.sends === 'directory' && !request.isMoved })
  const place = draft.obstacles.length > 0 ? 'home' : options.place
  checkRoots(arranged, place)
  if (place !== 'home' && !isHomeChosen && secretIn([script, ...request.args].join(' '), 'other')) {
    const text = 'the job script or its arguments may contain credentials, which the host can read'
    draft.warnings.unshift({ text })
  }
  const [names, provided] = place === 'home' ? [] : [decided.names, setup.provided]
  const added = [
    ...referencedLogin(request, draft.scan, login),
    ...(provided?.variables ?? []),
    ...mpiVariables(request, policy, terminal.env),
    ...(hasImage ? [] : homeVariables(request, terminal.env)),
    ...(hasImage ? [] : referencedVariables(request, draft.scan, terminal.env)),
  ]
  const exported =
    added.length > 0 ? { environment: [...(options.environment ?? []), ...added] } : {}
  const variables = {
    ...exported,
    ...variablesFor(
      draft,
      arranged,
      { ...options, ...exported },
      { env, ...(inheritsEnvironment && setup) },
    ),
  }
  const facts = scriptFacts(draft.scan, treePathsIn(arranged))
  const pinned = place === 'home' ? undefined : setup.pinned
  return {
    ...arranged,
    script: pinned?.script ?? script,
    share: {
      ...arranged.share,
      generated: [...arranged.share.generated, ...(sent?.collections ?? [])],
      ...(declared.length > 0 && { declared }),
      ...(emptied.length > 0 && { emptied }),
    },
    ...(sent && { software: sent.snapshot }),
    draft,
    work: { ...request, texts: [...decided.texts.keys()] },
    login,
    policy,
    isHomeChosen,
    homeAdditions: setup.lacked ?? [],
    temporary: decided.session.temporary,
    options: {
      ...options,
      ...(place && { place }),
      ...(names?.kind === 'translated' && names.options),
      ...(provided?.needsHost && { needsAdditions: true }),
      ...platformOf(draft, pinned, setup),
      ...variables,
      facts: {
        ...options.facts,
        ...sent?.facts,
        ...(arranged.roots && ownerFacts()),
        ...(provided?.additions[0] && { additions: provided.additions }),
        ...(decided.logical && { logical_directory: decided.logical }),
      },
      scriptFacts: {
        ...facts,
        ...(sent && {
          cvmfs: [...facts.cvmfs, ...sent.repositories],
          containerProgram: sent.container,
        }),
        ...(pinned && { modules: pinned.modules }),
      },
    },
  }
}

/** A task in place needs no mounts to see the originals. */
function asSeenBy(asOwner: AsOwner | undefined, policy: SharePolicy): SharePolicy {
  const seesAll = asOwner && (asOwner.in_place || policy.homeAccess === 'sandbox')
  return seesAll ? { ...policy, homeAccess: 'view' } : policy
}

function selectionAt(home: Home, options: JobOptions): SelectionPlan | undefined {
  const planned = planSelection(options, home)
  if (planned.ok) return planned.value
  throw usageFailure(planned.refusal.map(formatDirectiveError).join('\n'))
}

/** [PLATFORM-6] Unlike other obstacles, a node selection also keeps a job with an image at its home. */
function addSelection(
  draft: Draft,
  { kind, line, text }: SelectionPlan,
  isHomeChosen: boolean,
): void {
  const reason = { text, origin: { file: '', line } }
  if (kind !== 'ignored') draft.obstacles.unshift({ ...reason, cause: { code: 'node_name' } })
  // Obstacles are not printed for a user who has chosen the home.
  if (kind === 'ignored' || (kind === 'unapplied' && isHomeChosen)) draft.warnings.unshift(reason)
}

/** A task of `submit` sees its directory at the original path only if the job has roots. */
function namesDirectory({ scripts }: Scan, { directory, args }: ShareRequest): boolean {
  const texts = [...args, ...scripts.flatMap(({ lines }) => lines.map(({ text }) => text))]
  return (
    directory !== '/' &&
    texts.some((text) =>
      text
        .split(directory)
        .slice(1)
        .some((rest) => !/^[\w.-]/.test(rest)),
    )
  )
}

/** A job account has another name, so a path such as `/scratch/$USER` would differ. */
function usesUserName({ scan }: Draft, env: Terminal['env']): boolean {
  const asksName =
    scan.variables.has('USER') ||
    scan.variables.has('LOGNAME') ||
    scan.commands.some(({ words }) => words[0] === 'whoami')
  const name = env['USER'] ?? env['LOGNAME']
  return asksName && !!name && scan.paths.some(({ path }) => path.split('/').includes(name))
}

function checkRoots({ share, roots, layers }: Arrangement, place = 'anywhere'): void {
  const error = roots && rootsError({ seen_at: share.root, roots: { ...roots, layers }, place })
  if (error === undefined) return
  throw failure(
    'bad_inputs',
    `cannot send the job's files: ${error}; list their directories with --share`,
  )
}

/** A file behind a symbolic link is in the tree under its real path, or under that of the link. */
function treePathsIn({ share, roots }: Arrangement): (path: string) => readonly string[] {
  const layout = { seen_at: share.root, roots }
  return (path) =>
    [...new Set([path, resolveLinks(path).real])].flatMap((one) => treePathOf(layout, one) ?? [])
}

/** A command waits for the licensed paths only if its job may use the site's software. */
async function policyFor(context: Context, request: ShareRequest, scan: PlanRequest['scan']) {
  const again = (): Promise<SharePolicy> => sharePolicy(context, request.options)
  const [policy, waits] = [request.policy ?? (await again()), !request.queuedBy]
  const mayUse =
    scan.moduleCalls.length > 0 ||
    !!context.terminal.env['LOADEDMODULES'] ||
    scan.paths.some(({ path }) => policy.exportedSoftware.some((one) => isInside(path, one)))
  return waits && !mayUse ? policy : settledPolicy(context, policy, { waits, again })
}
