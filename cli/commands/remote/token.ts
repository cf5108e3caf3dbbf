// `gridnode account token`: creates, lists, renews and revokes API tokens. The token's key is generated here, and
// the site receives only its public half.

import { curlPin } from '../../../protocol/api/gateway.ts'
import type { TokenRow } from '../../../protocol/api/tokens.ts'
import { amountText, roundedCredits } from '../../../protocol/base/amount-text.ts'
import { keyPairFromSeed, toHex, type KeyPair } from '../../../protocol/base/crypto.ts'
import {
  parseCredits,
  parseDurationSeconds,
  plural,
  type Microcredits,
} from '../../../protocol/base/units.ts'
import {
  encodeLoginKey,
  encodeToken,
  maySubmit,
  tokenAddressesMax,
  tokenNamePattern,
  tokenScopes,
  tokenSecondsMax,
  type SiteAddress,
} from '../../../protocol/rules/jobs/users/token.ts'
import { userPattern } from '../../../protocol/rules/jobs/users/user-note.ts'
import { signVouch, vouchOutlastsMs } from '../../../protocol/rules/jobs/users/vouch.ts'
import { printResult, type Command, type Context } from '../../base/command.ts'
import { exitCodes, usageFailure } from '../../base/failure.ts'
import { clockText, day, itemTable, jsonText, type ItemColumn } from '../../base/output.ts'
import { freshSeed, openUser } from '../../base/user-key.ts'
import { requestKeys } from '../../jobs/key-requests.ts'

export const token: Command = {
  usage: [
    '[list] [options]',
    'add NAME [options]',
    'renew NAME [options]',
    'alter NAME [options]',
    'remove NAME [options]',
  ],
  about:
    'Manages tokens, with which programs such as portals use this site on your behalf. ' +
    "'add' prints the token once; the site does not store it. Pass it in GRIDNODE_TOKEN, or in " +
    "the HTTP header 'Authorization: Bearer TOKEN'. Its jobs are yours: they are charged to your " +
    "allocation and run under your mapped account. 'renew' prints a new secret and revokes the " +
    "old one; the token keeps its scope, jobs and spending, even if it has ended. 'alter' changes " +
    "the budget and keeps the secret. 'remove' revokes a token immediately, and its jobs continue.",
  options: {
    scope: {
      kind: 'value',
      aliases: [{ name: 'may' }],
      value: 'SCOPE',
      help: 'add: read (default), submit, all or allocations',
    },
    budget: {
      kind: 'value',
      value: 'CREDITS',
      help: 'total that its jobs may cost, including past jobs (add: default 100)',
    },
    for: {
      kind: 'value',
      value: 'TIME',
      help: 'lifetime from now, at most 366d (add: default 30d; renew: as before)',
    },
    user: { kind: 'value', value: 'NAME', help: 'act for another user (requires admin.sock)' },
  },
  notes:
    "The scope 'read' reads all your jobs and their results. 'submit' submits jobs, and reads and " +
    "controls only those. 'all' submits jobs, and reads, controls and enters all your jobs. " +
    "'allocations' only manages dated allocations, and requires admin.sock. No token can create " +
    'keys or tokens.',
  examples: [
    ['gridnode account token add portal --scope submit --budget 50 >token', 'create a token'],
    ['gridnode account token', 'list your tokens'],
    ['gridnode account token renew portal >token', 'replace its secret, and restart its lifetime'],
    ['gridnode account token alter portal --budget 80', 'raise its budget'],
    ['gridnode account token remove portal', 'revoke a token'],
  ],
  run: runToken,
}

type Owner = { readonly owner?: string }

/** A token's new key. Its methods sign vouch notes, given the token's expiry time [LOGIN-4]. */
interface Secret {
  readonly login_key: string
  /** Lets the user enter the token's tasks. */
  readonly vouchFromToken: (untilEpochMs: number) => string
  /** Lets the token enter the user's tasks, which only the scope `all` may do. */
  readonly vouchForToken: (untilEpochMs: number) => string
}

const defaultLimits = { budget: parseCredits('100')!, seconds: 30 * 86_400 }

/** The options of each subcommand that takes a name, besides `--user`. */
const subcommands = new Map([
  ['add', { run: add, options: ['scope', 'budget', 'for'] }],
  ['renew', { run: renew, options: ['budget', 'for'] }],
  ['alter', { run: alter, options: ['budget'] }],
  ['remove', { run: remove, options: [] }],
])

async function runToken(context: Context): Promise<number> {
  const { args } = context
  const [action = 'list', name, ...more] = args.words
  const subcommand = subcommands.get(action)
  if (more.length > 0 || (subcommand ? name === undefined : action !== 'list' || name)) {
    throw usageFailure(
      'expected: gridnode account token [list], or token add, renew, alter or remove NAME',
    )
  }
  for (const option of ['scope', 'budget', 'for']) {
    if (args.value(option) === undefined || subcommand?.options.includes(option)) continue
    const names = [...subcommands].filter(([, { options }]) => options.includes(option))
    throw usageFailure(
      `--${option} applies only to ${names.map(([one]) => `'account token ${one}'`).join(', ')}`,
    )
  }
  const user = args.value('user')
  if (user !== undefined && !userPattern.test(user)) {
    throw usageFailure(`--user: expected a user name, got '${user}'`)
  }
  const owner = user === undefined ? {} : { owner: user }
  if (!subcommand || name === undefined) await list(context, owner)
  else if (!tokenNamePattern.test(name)) {
    // The argument may be the token itself, which must not be printed.
    throw usageFailure("expected a token name of at most 64 letters, digits, '.', '_' and '-'")
  } else await subcommand.run(context, name, owner)
  return exitCodes.done
}

function budgetOf({ args }: Context): { readonly budget?: Microcredits } {
  const amount = args.value('budget')
  if (amount === undefined) return {}
  const budget = parseCredits(amount)
  if (budget !== undefined) return { budget }
  throw usageFailure(`--budget: expected an amount of credits such as 50, got '${amount}'`)
}

function lifetimeOf({ args }: Context): { readonly seconds?: number } {
  const time = args.value('for')
  if (time === undefined) return {}
  const seconds = parseDurationSeconds(time) ?? 0
  if (seconds >= 1 && seconds <= tokenSecondsMax) return { seconds }
  throw usageFailure(`--for: expected a time such as 12h or 30d, at most 366d, got '${time}'`)
}

async function add(context: Context, name: string, owner: Owner): Promise<void> {
  const named = context.args.value('scope') ?? 'read'
  const scope = tokenScopes.find((one) => one === named)
  if (!scope)
    throw usageFailure(`--scope: expected read, submit, all or allocations, got '${named}'`)
  const limits = { ...defaultLimits, ...budgetOf(context), ...lifetimeOf(context) }
  if (!maySubmit(scope) && context.args.value('budget') !== undefined) {
    throw usageFailure(
      '--budget requires --scope submit or --scope all; by default a token only reads',
    )
  }
  await createSecret(context, 'added', ({ login_key, vouchFromToken, vouchForToken }) => {
    const untilEpochMs = context.terminal.nowEpochMs() + limits.seconds * 1_000
    const notes =
      owner.owner !== undefined || !maySubmit(scope)
        ? []
        : [vouchFromToken(untilEpochMs), ...(scope === 'all' ? [vouchForToken(untilEpochMs)] : [])]
    return requestKeys(context, {
      kind: 'add_token',
      login_key,
      name,
      notes,
      scope,
      ...limits,
      ...owner,
    })
  })
}

/** Only the site knows the scope and the default lifetime, so the second note follows its response. */
async function renew(context: Context, name: string, owner: Owner): Promise<void> {
  const limits = { ...budgetOf(context), ...lifetimeOf(context) }
  const isOwn = owner.owner === undefined
  const untilEpochMs = context.terminal.nowEpochMs() + (limits.seconds ?? tokenSecondsMax) * 1_000
  const { row, secret } = await createSecret(
    context,
    'renewed',
    ({ login_key, vouchFromToken }) => {
      const notes = isOwn ? [vouchFromToken(untilEpochMs)] : []
      return requestKeys(context, {
        kind: 'renew_token',
        login_key,
        name,
        notes,
        ...limits,
        ...owner,
      })
    },
  )
  if (!isOwn || row.scope !== 'all') return
  const note = secret.vouchForToken(Math.min(untilEpochMs, row.untilEpochMs))
  await requestKeys(context, { kind: 'vouch', notes: [note] })
}

async function alter(context: Context, name: string, owner: Owner): Promise<void> {
  const { budget } = budgetOf(context)
  if (budget === undefined)
    throw usageFailure('expected: gridnode account token alter NAME --budget CREDITS')
  const row = await requestKeys(context, { kind: 'alter_token', name, budget, ...owner })
  await printResult(context, row, () => `altered token ${name}: ${budgetText(row)}\n`)
}

function budgetText({ budget, left }: TokenRow): string {
  return `budget ${amountText(budget)}${left === budget ? '' : ` (${amountText(left)} left)`}`
}

/** Generates a key, has `register` send it to the site, and prints the token. */
async function createSecret(
  context: Context,
  verb: 'added' | 'renewed',
  register: (secret: Secret) => Promise<TokenRow>,
): Promise<{ readonly row: TokenRow; readonly secret: Secret }> {
  const { terminal, json } = context
  const { acceptsRemote, site, key, ...advertised } = await requestKeys(context, {
    kind: 'address',
  })
  // The addresses through which this command reached the site are known to work. A token should
  // not depend on the user's ssh access unless it has to.
  const known = (context.client().remote?.addresses ?? []).filter(
    (address) => !acceptsRemote || !address.startsWith('ssh://'),
  )
  const addresses = [...new Set([...known, ...advertised.addresses])].slice(0, tokenAddressesMax)
  const seed = freshSeed()
  const secret = secretOf(context, keyPairFromSeed(seed), { site, key })
  const row = await register(secret)
  const word = encodeToken({ site, key, addresses, user: row.user, seed })
  await printResult(context, { ...row, token: word }, () => `${word}\n`)
  const budget = !maySubmit(row.scope) ? '' : `, ${budgetText(row)}`
  const until = clockText(row.untilEpochMs, terminal.nowEpochMs())
  if (!json) {
    await terminal.err.write(
      `${verb} token ${row.name} for ${row.user} at ${site}: scope ${row.scope}${budget}, expires ` +
        `${until}\nThe token is shown only once. Keep it secret.\n` +
        (acceptsRemote ? curlExample(addresses, key, row) : ''),
    )
  }
  if ((acceptsRemote ? addresses : known).length === 0) {
    await terminal.err.write(
      `warning: the token cannot be used yet, because ${site} ` +
        (acceptsRemote ? 'has no address; set console.url\n' : 'has not set api.remote\n'),
    )
  }
  return { row, secret }
}

function curlExample(addresses: readonly string[], key: string, { scope }: TokenRow): string {
  const route = scope === 'allocations' ? 'allocations' : 'jobs'
  const web = addresses.find((address) => address.startsWith('https://'))?.replace(/\/$/, '')
  const [port] = addresses
  if (port === undefined) return ''
  const target = web ?? `-k --pinnedpubkey ${curlPin(key)} https://${port}`
  return `To test it: curl -H "Authorization: Bearer $TOKEN" ${target}/v1/${route}\n`
}

function secretOf(
  { terminal }: Context,
  pair: KeyPair,
  { site: home, key: siteKey }: Pick<SiteAddress, 'site' | 'key'>,
): Secret {
  const { name: user, signer } = openUser(terminal)
  const [own, added] = [toHex(signer.key.publicKey), toHex(pair.publicKey)]
  return {
    login_key: encodeLoginKey(pair, { machine: '', siteKey }),
    vouchFromToken: (untilEpochMs) =>
      signVouch(
        { user, home, from: added, to: own, until_ms: untilEpochMs + vouchOutlastsMs },
        { ...signer, key: pair },
      ),
    vouchForToken: (until_ms) => signVouch({ user, home, from: own, to: added, until_ms }, signer),
  }
}

async function remove(context: Context, name: string, owner: Owner): Promise<void> {
  const done = await requestKeys(context, { kind: 'remove_token', name, ...owner })
  const jobs = done.openJobs === 0 ? '' : `; ${plural(done.openJobs, 'active job')} will continue`
  await printResult(context, done, () => `${done.detail}${jobs}\n`)
}

async function list(context: Context, owner: Owner): Promise<void> {
  const { terminal, json } = context
  const rows = await requestKeys(context, { kind: 'list_tokens', ...owner })
  if (json) return terminal.out.write(jsonText(rows))
  if (rows.length === 0) {
    return terminal.out.write(`no tokens; create one: ${context.suggest('token', 'add', 'NAME')}\n`)
  }
  // A token that cannot submit has no budget and no jobs.
  const usage = (title: string, text: (row: TokenRow) => string): ItemColumn<TokenRow> => ({
    title,
    align: 'right',
    cell: (row) => (!maySubmit(row.scope) ? '-' : text(row)),
  })
  await terminal.out.write(
    itemTable(context, rows, [
      { title: 'NAME', shrinkTo: 12, cell: (row) => row.name },
      { title: 'SCOPE', cell: (row) => row.scope },
      usage('BUDGET', (row) => roundedCredits(row.budget)),
      usage('SPENT', (row) => roundedCredits(row.spent)),
      usage('RESERVED', (row) => roundedCredits(row.held)),
      usage('ACTIVE JOBS', (row) => String(row.openJobs)),
      { title: 'EXPIRES', cell: (row) => day(row.untilEpochMs) },
    ]),
  )
}
