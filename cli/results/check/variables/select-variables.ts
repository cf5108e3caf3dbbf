// [VAR-14] Selects the submitter's variables that a checked job gets. This only predicts which of
// them it uses: misses/withheld-variables.ts judges the record.

import { isAbsolute, resolve } from 'node:path'
import { systemDirectories } from '../../../../protocol/rules/jobs/roots.ts'
import { isPlainValue, isServiceToken } from '../../../../protocol/rules/jobs/secret-variables.ts'
import {
  isModuleVariable,
  isSharedScratch,
  isSiteVariable,
} from '../../../../protocol/rules/jobs/site-variables.ts'
import { inheritedVariables } from '../../../../protocol/scripts/job-environment.ts'
import type { JobOptions } from '../../../../protocol/scripts/options/job-options.ts'
import type { Context } from '../../../base/command.ts'
import { usageFailure } from '../../../base/failure.ts'
import { attempt, resolveLinks, statusOf } from '../../../submit/local-paths.ts'
import type { JobShare } from '../../../submit/plan/job-share.ts'
import { isUnder } from '../../../submit/share/share-draft.ts'
import { scriptKey } from '../misses/memory.ts'
import { neededVariables, variableAdvice } from '../misses/withheld-variables.ts'
import { mentionedIn, mentionedInFile, textBytesMax } from './mentions.ts'
import { mentionedInLayer, mentionedInSystem } from './software-mentions.ts'
import type { Withheld } from './withheld.ts'

type Variables = Context['terminal']['env']

/**
 * The settings of the terminal, and of the libraries that the system's programs load while they run,
 * which neither a program nor the record names.
 */
const systemNames = new RegExp(
  '^(LANG|LANGUAGE|TZ|(COLOR)?TERM|EDITOR|VISUAL|PAGER|PYTHON.*|' +
    '(LC|[GK]?OMP|MKL|OPENBLAS|CUDA|NCCL|UCX|FI|OMPI|PMIX|PRTE|I_MPI|MPICH|HYDRA|HDF5)_.*)$',
)
/** The check of a run reads what the submission has left out. */
const filesMax = 1_000
const fileBytesMax = 8 * textBytesMax
const layerBytesMax = 8 * 2 ** 30

/** Returns the variables without which the job must not leave, although they cannot be sent. */
export function lackingVariables(context: Context, planned: JobShare) {
  const { env } = context.terminal
  const { secret, unfit } = inheritedVariables({ options: offered(planned, env), env }).withheld
  const secrets = secretsAmong(secret, planned, env)
  const needed = secrets.length > 0 ? neededVariables(context, keyOf(planned)) : []
  // [DATA-8] A directive names the token of a URL, which the job itself does not get.
  const code = planned.script.replaceAll(/^#GRID\s.*/gm, '')
  return {
    withheldVariable:
      mentionedIn(code, secrets)[0] ?? secrets.find((name) => needed.includes(name)),
    unfitVariable: unfit[0],
  }
}

/**
 * Returns the job's options with the variables that it inherits, and what its check needs.
 *
 * @throws CommandFailure `usage` if the job would only fail after its run
 */
export function selectVariables(
  context: Context,
  planned: JobShare,
): { readonly options: JobOptions; readonly withheld?: Withheld } {
  const { env } = context.terminal
  const {
    temporary,
    work: { dialect },
  } = planned
  const { withheldVariable, unfitVariable } = lackingVariables(context, planned)
  if (withheldVariable) {
    const advice = variableAdvice(withheldVariable, dialect)
    throw usageFailure(`the job would lack the variable ${withheldVariable}; ${advice}`)
  }
  if (unfitVariable)
    throw usageFailure(`the variable ${unfitVariable} cannot be sent; unset it, or use a file`)
  const options = offered(planned, env)
  const { sent, withheld } = inheritedVariables({ options, env })
  const key = keyOf(planned)
  const needed = [...neededVariables(context, key), ...(planned.options.inheritedVariables ?? [])]
  const open = [...sent].flatMap(([name, value]) =>
    needed.includes(name) || alwaysTravels(name, value, planned) ? [] : name,
  )
  const isPrivate = planned.options.place === 'home'
  const code = [...sent].flatMap(([name, value]) => (name.startsWith('BASH_FUNC_') ? value : []))
  const { others, searched } = unmentioned(context, planned, isPrivate ? [] : open, code)
  const secrets = secretsAmong(withheld.secret, planned, env)
  const selectedVariables = [
    ...sent.keys().filter((name) => !others.includes(name)),
    ...withheld.secret.filter((name) => isExistingPath(env[name]!)),
  ]
  const tokens = secrets.filter((name) => isServiceToken(env[name]!))
  const added = { site: planned.policy.site, names: planned.homeAdditions }
  return {
    options: { ...options, selectedVariables },
    ...((others.length + secrets.length + added.names.length > 0 || !!temporary) && {
      withheld: { key, dialect, others, secrets, tokens, searched, added, temporary },
    }),
  }
}

function keyOf({ script, work: { directory } }: JobShare): string {
  return scriptKey({ script, directory })
}

/** Returns the options with the variables that a plain run of the job would have. */
function offered({ options, work, login }: JobShare, env: Variables): JobOptions {
  if (options.wholeEnvironment) return options
  // The plan has listed the variables of the submitter's modules if the job uses one.
  const isOffered = (name: string): boolean =>
    isSharedScratch(name) ||
    (work.inheritsEnvironment ? !isModuleVariable(name) : name in login && !isSiteVariable(name))
  const names = [...(options.inheritedVariables ?? []), ...Object.keys(env).filter(isOffered)]
  return { ...options, inheritedVariables: [...new Set(names)] }
}

/** A script that starts by unsetting a variable does not have it in a plain run either. */
function secretsAmong(names: readonly string[], { script }: JobShare, env: Variables): string[] {
  const [start] = /^(?:\s|#.*\n|unset(?:env)?[ \w]+[;\n])*/.exec(script)!
  const unset = start.replaceAll(/#.*/g, '').split(/\W+/)
  return names.filter((name) => !unset.includes(name) && !isExistingPath(env[name]!))
}

function isExistingPath(value: string): boolean {
  return isAbsolute(value) && statusOf(value) !== undefined
}

/** The host's own setup reads the variables of a site, and passes on exported functions. */
function alwaysTravels(name: string, value: string, { work }: JobShare): boolean {
  if (systemNames.test(name) || isSiteVariable(name) || name.startsWith('BASH_FUNC_')) return true
  if (isPlainValue(value) || /^-?\d{0,9}$/.test(value)) return true
  return value.split(':').every((one) => statusOf(resolve(work.directory, one)))
}

/** Returns the names that nothing mentions which the job is known to run or read, and those paths. */
function unmentioned(
  { terminal }: Context,
  { script, work, draft, layers }: JobShare,
  names: readonly string[],
  functions: readonly string[],
): Pick<Withheld, 'others' | 'searched'> {
  let others = names
  const searched: string[] = []
  const search = (path: string | undefined, find: () => readonly string[]): void => {
    const found = others.length > 0 ? attempt(find) : undefined
    others = others.filter((name) => !found?.includes(name))
    if (found && path !== undefined) searched.push(path)
  }
  search(undefined, () => mentionedIn([script, ...work.args, ...functions].join('\n'), others))
  const { scan, software, selection } = draft
  const used = scan.paths.flatMap(({ path, use }) => (use === 'read' || use === 'run' ? path : []))
  const [, shell = '/bin/sh'] = /^#!\s*(\S+)/.exec(script) ?? []
  const programs = [...scan.wrappers, ...scan.commands].map(({ words: [name = ''] }) => name)
  // The host starts the script with these. The scan does not list the scheduler's commands as paths.
  const ofSystem = ['sh', 'bash', 'env', ...programs].map((name) => resolve('/usr/bin', name))
  const named = [...new Set([shell, ...ofSystem, ...work.texts, ...software.programs, ...used])]
  const data = layers.flatMap(({ path, isSoftware }) => (isSoftware ? [] : path))
  let room = fileBytesMax
  for (const path of named.slice(0, filesMax).map((one) => resolveLinks(one).real)) {
    const status = statusOf(path)
    if (!status?.isFile()) continue
    if (systemDirectories.test(path)) search(path, () => mentionedInSystem(terminal, path, others))
    else if (room > 0 && (selection.files.has(path) || isUnder(path, data))) {
      room -= status.size > textBytesMax ? 0 : status.size
      search(path, () => mentionedInFile(path, others))
    }
  }
  for (const layer of layers.filter((one) => one.isSoftware && one.sizeBytes <= layerBytesMax))
    search(layer.path, () => mentionedInLayer(terminal, layer, others))
  return { others, searched }
}
