// Recognizes keys, tokens and passwords in the text of a file. The more its name suggests a login,
// the less evidence is required, so that source code and data are rarely mistaken for one. Pure.
//
// Invariant: the time is linear in the length of the text.

import { looksSecret } from '../../protocol/rules/jobs/secret-variables.ts'
import { hasStartupName } from '../../protocol/scripts/shell/startup-files.ts'

export type Secret = 'private_key' | 'token'

/** What a file's name suggests: a store of logins, a single key, a program's settings, or nothing. */
export type FileRole = 'login' | 'key' | 'settings' | 'other'

/** Increment this when a rule finds more, so that files in the cache are inspected again. */
export const rulesVersion = 2

const codeNames =
  /\.(py[ix]?|[cm]?[jt]sx?|[ch](pp|c|h)?|cu|f\d*|go|rs|java|rb|p[lm]|r|jl|m|lua|map|md|rst|tex|html?|ipynb|pyc)$/i
const loginNames =
  /(^|[._-])(env|envrc|renviron|secrets?|credentials?|creds|passwords?)([._~-]|$)|(^|[._-])token([.~]|$)|^(stored_tokens|kaggle\.json|rclone\.conf|\.gitconfig)/i
const loginPaths =
  /\/(\.?(secrets?|credentials)\/[^/]+|\.(git(\/modules\/.+)?|dvc|config\/git)\/config[^/]*)$/
const keyNames = /key|secret|credential|service.?account|\.(pem|ppk)$/i
const settingsNames =
  /\.(ya?ml|toml|ini|cfg|conf|config|cnf|properties)\b|^\.\w+rc$|(config|settings|auth)\.json/i

/** A parser has the first line of a key too, but no encoded data after it. */
const privateKey =
  /-----BEGIN [A-Z ]{0,20}PRIVATE KEY[A-Z ]{0,6}-----(?:\s|\\[rn]|["']){1,40}(?:[A-Za-z0-9+/]{40}|Proc-Type: 4|Version: |Comment: )|^PuTTY-User-Key-File-\d/

/** The formats of GitHub, GitLab, Hugging Face, OpenAI, Anthropic, Slack, PyPI, npm and others. */
const knownTokens = new RegExp(
  `\\b(?:${[
    '(?:gh[opsur]|hf|npm|gsk|r8)_[A-Za-z0-9]{30,255}',
    '(?:github_pat_|glpat-|xox[abps]-|pypi-AgE|dckr_pat_|wandb_v1_|GOCSPX-|ya29\\.|hvs\\.|gnt1\\.)[\\w-]{20,255}',
    'sk-(?:(?:proj|ant|svcacct|or)-[\\w-]{32,255}|[A-Za-z0-9]{32,255})',
    'AIzaSy[\\w-]{33}',
    'AGE-SECRET-KEY-1[A-Z0-9]{58}',
    'eyJ[\\w-]{10,255}\\.eyJ[\\w-]{10,4000}\\.[\\w-]{20}',
    'hooks\\.slack\\.com/services/\\w{9,12}/\\w{9,12}/\\w{24}',
  ].join('|')})`,
  'g',
)
const urlLogins = /:\/\/([^/\s:@"']{0,100})(?::([^/\s@"']{1,255}))?@([\w.-]{1,100})/g
/** `token` and `key` alone are common field names of data sets. */
const secretAssignments =
  /(?:(?:api|access|auth|account|secret|refresh|session|bot|hub|hf|wandb)[_-]?(?:key|token)|secret|passw(?:or)?d|login\(key|authorization)[\\"'\]]{0,3}[ \t]{0,20}(?:[=:]|<-)[ \t]{0,20}\\?["']?(?:(?:bearer|basic|token) )?([\w+/=-]{20,255})/gi
const tokenVariables = /_TOKEN["'\]]{0,2} ?= ?["']?([\w+/=-]{20,255})/g
const settings =
  /(?:^|[{,])[ \t]{0,40}(?:export |setenv )?["']?([\w.-]{1,80})["']?[ \t]{0,40}[=:][ \t]{0,40}["']?([^\s"',{}]{1,255})/gm
/** git's passwords for mail, its headers, a proxy or URL with a login, and a helper that prints a password. */
const gitLogins =
  /^[ \t]{0,40}(?:(?:smtppass|pass|extraheader)[ \t]{0,40}=|proxy\b.{0,200}@|\[url "https?:\/\/[^/]{1,255}@|helper\b.{0,200}password=[^$])/im
/** As in `tiktoken==0.5.1` in the package list of an environment. */
const packageVersion = /^=?\d+\.\d/
const passwordNames = /(passw(or)?d|secret|(api|access|secret)_?key)$/i
const placeholder =
  /^(\$[A-Z_]*|[*~|>-]+)$|^([$%]\(|\[|~?\/)|\.\.\.|[{<]|example|your|change.?me|placeholder|^(null|none|true|false|x{3,})$/i

export function roleOf(path: string): FileRole {
  const name = path.slice(path.lastIndexOf('/') + 1)
  if (codeNames.test(name)) return 'other'
  if (/\.(example|sample|template|sh)$/.test(name)) return 'settings'
  if (loginNames.test(name) || loginPaths.test(path) || hasStartupName(name)) return 'login'
  if (settingsNames.test(name)) return 'settings'
  return keyNames.test(name) ? 'key' : 'other'
}

export const hasPrivateKey = (text: string): boolean => privateKey.test(text)

export function secretIn(text: string, role: FileRole): Secret | undefined {
  if (hasPrivateKey(text)) return 'private_key'
  const has = (pattern: RegExp, isSecret: (match: string[]) => boolean): boolean =>
    text.search(pattern) >= 0 && [...text.matchAll(pattern)].some(isSecret)
  const isFound =
    has(knownTokens, ([token = '']) => role === 'login' || isVaried(token.slice(-20))) ||
    has(secretAssignments, ([, value = '']) => isRandom(value)) ||
    has(tokenVariables, ([, value = '']) => isRandom(value)) ||
    has(urlLogins, (match) => isUrlLogin(match, role)) ||
    (role !== 'other' && has(settings, (match) => isSecretSetting(match, role))) ||
    (role === 'login' && gitLogins.test(text)) ||
    ((role === 'login' || role === 'key') && isBareToken(text.trim()))
  return isFound ? 'token' : undefined
}

function isUrlLogin([, user = '', password, host = '']: string[], role: FileRole): boolean {
  if (role === 'login' && isBareToken(user)) return true
  if (password === undefined || placeholder.test(password)) return false
  return role === 'login' || (isPassword(password) && !/example|^(local)?host/.test(host))
}

function isSecretSetting([, key = '', value = '']: string[], role: FileRole): boolean {
  const name = key.replaceAll(/[.-]/g, '_')
  if (placeholder.test(value) && !isRandom(value)) return false
  if (role === 'login') return !packageVersion.test(value) && looksSecret(name, value)
  return passwordNames.test(name) ? isPassword(value) : /token$/i.test(name) && isRandom(value)
}

function isBareToken(text: string): boolean {
  return /^\S{20,4096}$/.test(text) && (isRandom(text) || looksSecret('', text))
}

function isPassword(value: string): boolean {
  return (
    value.length >= 7 && /\d/.test(value) && /[a-z]/i.test(value) && !/%[0-9A-F]{2}|\(/.test(value)
  )
}

/** Identifiers and paths rarely alternate between digits, lowercase and uppercase this often. */
function isRandom(value: string): boolean {
  const changes =
    value.match(/\d(?=[A-Za-z])|[A-Za-z](?=\d)|[a-z](?=[A-Z](?![a-z]{2}))/g)?.length ?? 0
  return (
    /^[\w+/=-]{20,}$/.test(value) && changes >= Math.max(4, value.length / 8) && isVaried(value)
  )
}

/** Documentation fills a token with one letter, or says that it is an example. */
function isVaried(value: string): boolean {
  return new Set(value).size >= 8 && !/example/i.test(value)
}
