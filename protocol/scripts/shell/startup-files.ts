// Names the start-up files of a user's shells, and finds those that a shell reads by itself.

import { statusOf } from './file-lookup.ts'
import { basename } from './posix-path.ts'
import { peek, type Shell } from './shell-state.ts'

const names =
  /^\.(bashrc|bash_(profile|login|logout|aliases)|profile|z(shrc|shenv|profile|login|logout)|t?cshrc|kshrc|login)$/

export function hasStartupName(path: string): boolean {
  return names.test(basename(path))
}

/** @param words a shell and its options */
export function startupFilesOf(shell: Shell, [program = '', ...options]: readonly string[]) {
  const isLogin = options.some((one) => /^(-[a-z]*l[a-z]*|--login)$/.test(one))
  const isFast = options.some((one) => /^-[a-z]*f/.test(one))
  const [home = ''] = peek(shell, 'HOME')
  // A shell reads the first file of each group that exists.
  return groupsOf(basename(program), { isLogin, isFast }).flatMap(
    (group) =>
      group
        .split(' ')
        .map((name) => `${home}/${name}`)
        .find((path) => statusOf(shell.scanner.lookup, path)?.isFile()) ?? [],
  )
}

function groupsOf(name: string, { isLogin, isFast }: Record<'isLogin' | 'isFast', boolean>) {
  if (name === 'zsh') return isFast ? [] : ['.zshenv', ...(isLogin ? ['.zprofile', '.zlogin'] : [])]
  if (/^t?csh$/.test(name)) return isFast ? [] : ['.tcshrc .cshrc', ...(isLogin ? ['.login'] : [])]
  if (!isLogin || !/^(ba|da|m?k)?sh$/.test(name)) return []
  return [name === 'bash' ? '.bash_profile .bash_login .profile' : '.profile']
}
