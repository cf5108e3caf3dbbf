// Sends signed key requests, with which commands add logins, vouch for keys and manage tokens.

import type { KeyInfo, KeyResponses } from '../../protocol/api/tokens.ts'
import { toHex } from '../../protocol/base/crypto.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { signKeyRequest, type KeyAction } from '../../protocol/rules/jobs/users/key-request.ts'
import { decodeLoginKey, tokenSecondsMax } from '../../protocol/rules/jobs/users/token.ts'
import { signVouch, vouchOutlastsMs } from '../../protocol/rules/jobs/users/vouch.ts'
import type { Context } from '../base/command.ts'
import { hasCode, usageFailure } from '../base/failure.ts'
import { openUser } from '../base/user-key.ts'

type KeyContext = Pick<Context, 'terminal' | 'client'>

export async function requestKeys<Action extends KeyAction>(
  context: KeyContext,
  action: Action,
): Promise<KeyResponses[Action['kind']]> {
  const { terminal } = context
  const client = context.client()
  const { name: user, signer } = openUser(terminal)
  const site = (client.remote ?? (await client.call('GET /v1/info'))).site as SiteName
  const key = toHex(signer.key.publicKey)
  const note = signKeyRequest({ user, key, site, at: terminal.nowEpochMs(), action }, signer)
  // The action is inside the signed note, where the type of the route cannot see it.
  return (await client.call('POST /v1/keys', { body: note })) as KeyResponses[Action['kind']]
}

/** Fails with `no_login` while the site does not know the key. */
export function requestOwnKey(context: KeyContext): Promise<KeyInfo> {
  return requestKeys(context, { kind: 'self' })
}

/** Revokes the key that signs the request. */
export function logOut(context: KeyContext): Promise<KeyResponses['logout']> {
  return requestKeys(context, { kind: 'logout' })
}

/** [LOGIN-1] Adds the key in a `gnk1.` word to the user's account, and vouches for it. */
export async function addLogin(
  context: KeyContext,
  word: string,
  { isAdmin }: { readonly isAdmin: boolean },
): Promise<KeyInfo> {
  const read = decodeLoginKey(word)
  if (!read.ok) throw usageFailure(read.refusal)
  const admin = isAdmin && { admin: 1 }
  const added = await requestKeys(context, { kind: 'add_login', login_key: word, ...admin })
  // The key comes from the word, so that the site cannot choose the key that is vouched for.
  await vouch(context, read.value.key, added)
  return added
}

/** [LOGIN-4] Lets the key that added this login enter the tasks of the login's jobs. */
export async function vouchForAdder(context: KeyContext, own: KeyInfo): Promise<void> {
  if (own.addedBy === undefined) return
  await vouch(context, own.addedBy, own).catch((error: unknown) => {
    // That key may have been revoked in the meantime.
    if (!hasCode(error, 'not_yours')) throw error
  })
}

async function vouch(context: KeyContext, to: string, login: KeyInfo): Promise<void> {
  const { name: user, signer } = openUser(context.terminal)
  const from = toHex(signer.key.publicKey)
  if (from === to) return
  const latestMs = context.terminal.nowEpochMs() + tokenSecondsMax * 1_000
  const outlastsMs = to === login.addedBy ? vouchOutlastsMs : 0
  const until_ms = Math.min(login.untilEpochMs ?? latestMs, latestMs) + outlastsMs
  const note = signVouch({ user, home: login.site as SiteName, from, to, until_ms }, signer)
  await requestKeys(context, { kind: 'vouch', notes: [note] })
}
