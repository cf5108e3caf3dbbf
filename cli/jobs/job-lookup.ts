// Finds a job by id or by name. An id takes precedence; a name selects the newest job of that name.

import { shellWord } from '../../protocol/base/shell-word.ts'
import type { Context } from '../base/command.ts'
import { CommandFailure, usageFailure } from '../base/failure.ts'
import { printable } from '../base/output.ts'
import { defaultUser } from './default-user.ts'
import { homeOf, type JobHome } from './job-home.ts'

export async function homeByIdOrName(context: Context, word = ''): Promise<JobHome> {
  try {
    return await homeOf(context, word)
  } catch (error) {
    // A name such as "cafe" or "2026" is also a valid id prefix, so an unknown id may be a name.
    const mayBeName =
      word !== '' &&
      error instanceof CommandFailure &&
      (error.code === 'usage' || error.code === 'not_found')
    if (!mayBeName) throw error
    const looksLikeId = /^[0-9a-f]{4,15}($|[[@])/.test(word)
    const user = context.args.value('user') ?? (await defaultUser(context))
    const query = { state: 'all', name: word, user, limit: 2 } as const
    const [newest, older] = await context
      .client()
      .call('GET /v1/jobs', { query })
      .catch((cause: unknown) => {
        throw looksLikeId ? error : cause
      })
    if (!newest) {
      throw looksLikeId
        ? error
        : usageFailure(
            `job '${word}' not found: expected a job name, or ` +
              "at least the first 4 digits of a job id. 'gridnode status' lists the jobs.",
          )
    }
    if (older && !context.json) {
      const list = context.suggest('status', '--all', '--name', shellWord(word))
      await context.terminal.err.write(
        printable(`note: using the newest job of this name; to list all of them: ${list}`) + '\n',
      )
    }
    return homeOf(context, newest.job)
  }
}
