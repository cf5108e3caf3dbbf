// The sign-on service as the endpoints see it. node/console/sign-on implements it.

import type { IncomingMessage } from 'node:http'
import type { SignOnFinish, SignOnInfo, SignOnStart } from '../../protocol/api/sign-on.ts'
import type { Outcome } from '../../protocol/base/outcome.ts'
import type { PageFile } from '../http/authentication.ts'
import type { ApiRefusal, Reply } from '../http/refusal.ts'

export interface SignOn {
  info(): SignOnInfo
  start(reauthenticates: boolean): Reply<SignOnStart>
  /** Handles `GET sign-on`, which the proxy has authenticated, and redirects to the page. */
  fromProxy(request: IncomingMessage): Outcome<PageFile, ApiRefusal>
  /** @param response the query string or fragment with which the browser returned */
  finish(attempt: string, response: string): Reply<SignOnFinish>
}
