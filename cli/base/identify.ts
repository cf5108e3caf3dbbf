// Decides how a request identifies its user at a shared site. The administrator uses admin.sock,
// and other users sign the request. At a site without a shared socket neither is needed.

import { accessSync, constants, existsSync } from 'node:fs'
import { join } from 'node:path'
import type { Terminal } from './terminal.ts'

/** Returns the value of the header `x-gridnode-caller` for a method and URL. */
export type SignRequest = (target: string) => Promise<string | undefined>

/** The routes whose response depends on the user. */
const personalRoutes =
  /^\/v1\/((jobs|native-jobs|view\/jobs|projects)\/|(jobs|native-jobs|batch|report|gain|projects|guests|assignments)(\?|$))/

/** [GATE-3] Stored files belong to a key, also for an administrator, whose jobs use node.sock. */
const fileRoutes = /^\/v1\/(chunks|site-layers|quotes)(\/|$)/

/** The daemon opens admin.sock only if node.sock is open to other accounts. */
export function isSharedSite(directory: string): boolean {
  return existsSync(join(directory, 'admin.sock'))
}

export function identification(
  directory: string,
  { method, path }: { readonly method: string; readonly path: string },
): 'none' | 'admin' | 'signature' {
  if (fileRoutes.test(path)) return isSharedSite(directory) ? 'signature' : 'none'
  // A submitted job carries its own signature.
  if (!personalRoutes.test(path) || `${method} ${path}` === 'POST /v1/jobs') return 'none'
  if (!isSharedSite(directory)) return 'none'
  // Importing `mayAccess` would add a file to the start of every command.
  try {
    accessSync(join(directory, 'admin.sock'), constants.W_OK)
    return 'admin'
  } catch {
    return 'signature'
  }
}

/** Loads the signature code on first use. */
export function requestSigner(terminal: Terminal): SignRequest {
  let signing: Promise<(target: string) => string | undefined> | undefined
  return async (target) => {
    signing ??= import('./user-key.ts').then(({ callerSigner }) => callerSigner(terminal))
    return (await signing)(target)
  }
}
