// `gridnode sites federation`: shows the federation's policy, its allocations and the witnesses of the
// local ledger. The founder or the governors set the policy and expel members, an authority grants
// allocations, and each site approves or retires members for itself.

import type { FederationResponse } from '../../protocol/api/jobs.ts'
import type { IssuedResponse } from '../../protocol/api/ledger.ts'
import type { GovernanceView, MotionRequest, MotionView } from '../../protocol/api/relations.ts'
import { roundedCredits } from '../../protocol/base/amount-text.ts'
import { printable } from '../../protocol/base/printable.ts'
import {
  formatCredits,
  parseCredits,
  parseDurationSeconds,
  plural,
  type Microcredits,
} from '../../protocol/base/units.ts'
import { votesText } from '../../protocol/rules/ledger/motion-text.ts'
import { leastQuorum, shortId } from '../../protocol/rules/ledger/motion.ts'
import { siteArgument } from '../base/argument-values.ts'
import { numberOption } from '../base/arguments.ts'
import { printResult, type Command, type Context } from '../base/command.ts'
import { usageFailure } from '../base/failure.ts'
import { instant, itemTable } from '../base/output.ts'
import { printIssued } from './ledger/statements.ts'

export const federation: Command = {
  usage: [
    '[options]',
    'policy --witness SITE [--quorum N] [--authority SITE]',
    'policy --governor SITE [--threshold N] [--recover]',
    'vote MOTION',
    'expel SITE [--undo]',
    'approve SITE',
    'grant SITE NAME CREDITS [--for TIME]',
    'retire SITE [--forgive | --undo]',
  ],
  about:
    "Without a subcommand, shows the federation's policy, open motions, new members, site " +
    "allocations, and the witnesses that have cosigned this site's ledger. 'policy' sets the " +
    'policy: the founder does so alone until it names governors, and then a majority of them must ' +
    "'vote' for each change. 'expel' proposes to remove SITE at all members. 'grant' gives SITE the " +
    "site allocation NAME (authorities only), which jobs select with --allocation. 'approve' " +
    "lets SITE exchange jobs and credit with this site. 'retire' closes the account with SITE and disconnects it, " +
    'at this site only.',
  options: {
    witness: { kind: 'list', value: 'SITE', help: 'policy: a witness (repeatable)' },
    quorum: {
      kind: 'value',
      value: 'N',
      help: 'policy: cosignatures required (default: the minimum)',
    },
    authority: {
      kind: 'list',
      value: 'SITE',
      help: 'policy: a site that may grant site allocations (repeatable)',
    },
    'clear-authorities': { kind: 'flag', help: 'policy: remove all authorities' },
    governor: { kind: 'list', value: 'SITE', help: 'policy: a site that votes (repeatable)' },
    threshold: { kind: 'value', value: 'N', help: 'policy: votes required (default: a majority)' },
    recover: { kind: 'flag', help: 'policy: replace a founder or governors that are gone' },
    for: { kind: 'value', value: 'TIME', help: 'grant: period of validity (default: 365d)' },
    forgive: { kind: 'flag', help: 'retire: also write off unaccepted claims' },
    undo: { kind: 'flag', help: 'retire, expel: reinstate the site' },
  },
  examples: [
    ['gridnode sites federation', 'show the current policy and site allocations'],
    [
      'gridnode sites federation policy --witness a --witness b --witness c --witness d --authority a',
      'set four witnesses with a quorum of three',
    ],
    [
      'gridnode sites federation grant b.example physics 5000 --for 90d',
      'grant a site allocation for 90 days',
    ],
    ['gridnode sites federation retire d.example', 'retire a member that has left permanently'],
  ],
  run: runFederation,
}

async function runFederation(context: Context): Promise<number> {
  const [action, ...positionals] = context.args.words
  switch (action) {
    case undefined:
      return show(context)
    case 'policy':
      return setPolicy(context, positionals)
    case 'vote':
      return vote(context, positionals)
    case 'expel': {
      const site = await oneSite(context, positionals)
      return propose(context, context.args.flag('undo') ? { readmit: site } : { expel: site })
    }
    case 'approve': {
      const body = { site: await oneSite(context, positionals) }
      return printIssued(
        context,
        await context.client().call('POST /v1/federation/approve', { body }),
      )
    }
    case 'grant':
      return grant(context, positionals)
    case 'retire':
      return retire(context, positionals)
    default:
      throw usageFailure(
        `expected 'policy', 'vote', 'expel', 'approve', 'grant' or 'retire', got '${action}'`,
      )
  }
}

/** Expands a name without a domain, such as `a`, if exactly one member starts with it. */
async function memberNames(context: Context, names: readonly string[]): Promise<readonly string[]> {
  if (names.every((name) => name.includes('.'))) return names
  const client = context.client()
  const sites = [await client.call('GET /v1/info'), ...(await client.call('GET /v1/peers'))]
  const members: readonly string[] = sites.map(({ site }) => site)
  return names.map((name) => {
    if (name.includes('.') || members.includes(name)) return name
    const matches = members.filter((site) => site.startsWith(`${name}.`))
    if (matches.length > 1) throw usageFailure(`'${name}' is ambiguous: ${matches.join(', ')}`)
    return matches[0] ?? name
  })
}

async function oneSite(context: Context, positionals: readonly string[]): Promise<string> {
  if (positionals.length !== 1)
    throw usageFailure(`expected one SITE, got '${positionals.join(' ')}'`)
  return (await memberNames(context, [siteArgument(positionals[0], 'SITE')]))[0]!
}

async function vote(context: Context, positionals: readonly string[]): Promise<number> {
  const motion = positionals.join(' ')
  if (!/^[0-9a-f]{16,64}$/.test(motion)) {
    throw usageFailure(
      `expected the id of a motion from 'gridnode sites federation', got '${motion}'`,
    )
  }
  return printMotion(
    context,
    await context.client().call('POST /v1/federation/vote', { body: { motion } }),
  )
}

async function propose(context: Context, body: MotionRequest): Promise<number> {
  return printMotion(context, await context.client().call('POST /v1/federation/motions', { body }))
}

async function printMotion(
  context: Context,
  { note: id, detail, left }: IssuedResponse,
): Promise<number> {
  const { governance } = await context.client().call('GET /v1/federation')
  const motion = [governance?.decision, ...(governance?.motions ?? [])].find(
    (one) => one?.id === id,
  )
  const lines = [detail, ...left].map((line) => `${printable(line)}\n`).join('')
  return printResult(
    context,
    { sid: id, detail, motion },
    () => lines + (motion ? motionText(motion) : '') + outdatedText(governance),
  )
}

function policyText(policy: Pick<MotionView, 'witnesses' | 'quorum' | 'authorities'>): string {
  return (
    `  witnesses    ${policy.witnesses.join(', ') || 'none'}\n` +
    `  quorum       ${policy.quorum} of ${policy.witnesses.length}${toleranceText(policy)}\n` +
    `  authorities  ${policy.authorities.join(', ') || 'none'}\n`
  )
}

function motionText(motion: MotionView): string {
  const { governors, threshold, expelled, excluded, changes = [] } = motion
  return [
    ...changes.map((change) => `* ${change}\n`),
    `  governors    ${governors.join(', ')} (${plural(threshold, 'vote')} required)\n`,
    policyText(motion),
    ...expelled.map(({ site, kept }) => {
      const stay = kept.length > 0 ? `; its earlier admissions stay valid: ${kept.join(', ')}` : ''
      return `  expelled     ${site}${stay}\n`
    }),
    excluded.length > 0 ? `  excluded     ${excluded.join(', ')}\n` : '',
    `  votes        ${votesText(motion.votes, motion.votesUnrecorded)}\n`,
  ].join('')
}

function outdatedText(governance: GovernanceView | undefined): string {
  const sites = governance?.outdated.join(', ')
  return sites ? `these members must upgrade gridnode to trade with this site: ${sites}\n` : ''
}

function governanceTexts(context: Context, governance: GovernanceView): string[] {
  const parts = governance.motions.map(
    (motion) =>
      `open ${motion.isRecovery ? 'recovery' : 'motion'}, which needs ${motion.needed} of ` +
      `${motion.voters.join(', ')}\n${motionText(motion)}` +
      `  to agree     gridnode sites federation vote ${shortId(motion.id)}\n`,
  )
  if (governance.outdated.length > 0) parts.push(outdatedText(governance))
  if (governance.newMembers.length === 0) return parts
  const table = itemTable(context, governance.newMembers, [
    { title: 'NEW MEMBER', cell: (one) => one.site },
    { title: 'ADMITTED BY', cell: (one) => one.sponsor },
    { title: 'STATE', cell: (one) => one.state },
    { title: 'SINCE', cell: (one) => instant(one.sinceEpochMs) },
  ])
  return [...parts, table]
}

async function retire(context: Context, positionals: readonly string[]): Promise<number> {
  const [undo, forgive] = [context.args.flag('undo'), context.args.flag('forgive')]
  if (undo && forgive) throw usageFailure('--undo and --forgive are mutually exclusive')
  const site = await oneSite(context, positionals)
  const client = context.client()
  const response = undo
    ? await client.call('POST /v1/federation/reinstate', { body: { site } })
    : await client.call('POST /v1/federation/retire', { body: { site, forgive: forgive ? 1 : 0 } })
  return printIssued(context, response)
}

async function show(context: Context): Promise<number> {
  const response = await context.client().call('GET /v1/federation')
  return printResult(context, response, () => federationText(context, response))
}

/**
 * Describes how many witnesses may be down. A payer that is itself a witness needs one cosignature
 * fewer.
 */
function toleranceText({
  witnesses,
  quorum,
}: Pick<NonNullable<FederationResponse['policy']>, 'witnesses' | 'quorum'>): string {
  if (quorum === 0) return ''
  if (witnesses.length === 1) return `: ${witnesses[0]} itself cannot spend site allocations`
  const spare = witnesses.length - quorum
  if (spare > 0) return `: ${spare} may be down`
  return witnesses.length === 3
    ? ': all must be up; a fourth witness would allow 1 to be down'
    : ': all must be up'
}

function federationText(context: Context, response: FederationResponse): string {
  const { style } = context
  const { policy, governance } = response
  const title = `${style.bold(response.name)}, founded by ${response.founder}`
  const parts = [`${title}\n  ${response.federation}\n`]
  parts.push(
    policy
      ? `policy ${policy.version}\n` +
          (governance?.decision
            ? motionText({ ...governance.decision, changes: [] })
            : policyText(policy))
      : `no policy: ${response.founder} can set one with\n` +
          '  gridnode sites federation policy --witness SITE\n',
  )
  if (governance) parts.push(...governanceTexts(context, governance))
  if (response.grants.length > 0) {
    const amount = (value: string | undefined): string =>
      value === undefined ? '' : roundedCredits(value)
    parts.push(
      itemTable(context, response.grants, [
        { title: 'SITE ALLOCATION', cell: (one) => one.name },
        { title: 'GRANTEE', cell: (one) => one.grantee },
        { title: 'AUTHORITY', cell: (one) => one.authority },
        { title: 'AMOUNT', align: 'right', cell: (one) => roundedCredits(one.amount) },
        { title: 'RESERVED', align: 'right', cell: (one) => amount(one.held) },
        { title: 'SPENT', align: 'right', cell: (one) => amount(one.spent) },
        { title: 'FREE', align: 'right', cell: (one) => amount(one.free) },
        { title: 'UNTIL', cell: (one) => instant(one.untilEpochMs) },
      ]),
    )
  }
  parts.push(
    response.cosigned.length === 0
      ? 'no witness has cosigned this ledger yet ' +
          `(${plural(response.entries, 'entry', 'entries')})\n`
      : itemTable(context, response.cosigned, [
          { title: 'WITNESS', cell: ({ site }) => site },
          { title: 'COSIGNED', align: 'right', cell: ({ size }) => `${size} entries` },
          { title: 'AT', cell: ({ seconds }) => instant(seconds * 1_000) },
          {
            title: 'COSIGNED BY US',
            align: 'right',
            cell: ({ site }) => String(response.held.find((one) => one.site === site)?.size ?? ''),
          },
        ]),
  )
  return parts.join('\n')
}

const witnessRequired =
  '--witness SITE is required, preferably four times; use --quorum 0 for a policy without ' +
  "witnesses, or 'gridnode sites federation' to show the current policy"

async function setPolicy(context: Context, positionals: readonly string[]): Promise<number> {
  const { args } = context
  if (positionals.length > 0) throw usageFailure(`unexpected argument '${positionals[0]}'`)
  const listed = (option: string): readonly string[] =>
    args.list(option).map((name) => siteArgument(name, `--${option}`))
  const [witnesses, authorities, governors] = [
    listed('witness'),
    listed('authority'),
    listed('governor'),
  ]
  const threshold = numberOption(args, 'threshold', { min: 1 })
  const minimum = leastQuorum(witnesses.length)
  const quorum = numberOption(args, 'quorum', { min: 0 }) ?? minimum
  const setsWitnesses = witnesses.length > 0 || args.value('quorum') === '0'
  const setsAuthorities = authorities.length > 0 || args.flag('clear-authorities')
  const setsGovernors = governors.length > 0 || threshold !== undefined || args.flag('recover')
  if (!setsWitnesses && (quorum > 0 || !(setsAuthorities || setsGovernors)))
    throw usageFailure(witnessRequired)
  if (quorum < minimum || quorum > witnesses.length) {
    throw usageFailure(
      `--quorum: expected more than two thirds of the ${witnesses.length} ` +
        `witnesses, from ${minimum} to ${witnesses.length}, got ${quorum}`,
    )
  }
  const client = context.client()
  const body = {
    witnesses: await memberNames(context, witnesses),
    quorum,
    authorities: await memberNames(context, authorities),
  }
  if (setsGovernors || (await client.call('GET /v1/federation')).governance?.decision) {
    return propose(context, {
      ...(setsWitnesses && { witnesses: body.witnesses, quorum }),
      ...(setsAuthorities && { authorities: body.authorities }),
      ...(governors.length > 0 && { governors: await memberNames(context, governors) }),
      ...(threshold !== undefined && { threshold }),
      ...(args.flag('recover') && { recover: 1 }),
    })
  }
  if (!setsWitnesses) throw usageFailure(witnessRequired)
  const response = await client.call('POST /v1/federation/policy', { body })
  return printResult(
    context,
    response,
    () =>
      `policy set: ${quorum} of ` +
      `${plural(witnesses.length, 'witness', 'witnesses')}${toleranceText(body)}\n  ` +
      'statement ' +
      `${response.sid}\n`,
  )
}

async function grant(context: Context, positionals: readonly string[]): Promise<number> {
  const { args, terminal } = context
  const [name = '', allocation = '', text = '', ...more] = positionals
  if (positionals.length < 3 || more.length > 0) {
    throw usageFailure(`expected SITE NAME CREDITS, got '${positionals.join(' ')}'`)
  }
  const grantee = siteArgument(name, 'SITE')
  const amount = parseCredits(text)
  if (amount === undefined) {
    throw usageFailure(`expected credits such as 5000 or 0.5, got '${text}'`)
  }
  const seconds = parseDurationSeconds(args.value('for') ?? '365d')
  if (seconds === undefined || seconds < 1) {
    throw usageFailure(`--for: expected a duration such as 90d or 12h, got '${args.value('for')}'`)
  }
  const starts = terminal.nowEpochMs()
  const body = {
    grantee: await oneSite(context, [grantee]),
    name: allocation,
    amount: String(amount),
    starts,
    until: starts + seconds * 1_000,
  }
  const client = context.client()
  const response = await client.call('POST /v1/federation/grants', { body })
  return printResult(context, response, () => grantText(body, amount, response.sid))
}

function grantText(
  body: { readonly grantee: string; readonly name: string; readonly until: number },
  amount: Microcredits,
  sid: string,
): string {
  return (
    `granted ${body.grantee} the site allocation ${body.name}: ${formatCredits(amount)} until ` +
    `${instant(body.until)}\n  statement ${sid}\n`
  )
}
