// Detects environment variables that probably contain a secret, by their names and by the formats
// of well-known credentials. Such a variable is exported to a task only if the user names it.

/** Words that indicate a secret anywhere in a name. */
const secretWord = new RegExp(
  '(^|_)(SECRETS?|CREDENTIALS?|CREDS)(_|$)|PASS(WORD|WD|PHRASE)|' +
    '(API|ACCESS|SECRET|PRIVATE)_?KEY(_|$)|(WEBHOOK(_UR[IL])?|CONNECTION_?STRING)$',
)
/** Words that indicate a secret at the end of a name. */
const secretEnd = /(TOKEN|SECRET|(^|_)(KEY|PASS|PWD?|PAT|AUTH|JWT|COOKIE))(_?[0-9]+|_(ID|RO|RW))?$/
/** Exceptions: data keys and language model tokens. */
const harmless = new RegExp(
  '(^|_)(SORT|GROUP|JOIN|MERGE|INDEX|PRIMARY|FOREIGN|PARTITION|CACHE|' +
    'BATCH|LABEL|SAMPLE|COLUMN|DATA|INPUT|OUTPUT|TARGET|TEXT|METRIC|CONFIG|ID|EOS|BOS|PAD|UNK|' +
    'SEP|CLS|MASK|STOP|START|END|PER|MAX|MIN|NUM|FIRST|SECOND|LAST|TWO)_(KEY|TOKEN|PASS)(_ID)?$',
)
/** Suffixes of variables that refer to a secret's location or settings, not the secret itself. */
const pointer = /_(FILE|PATH|DIR|HELPER|LENGTH)$/

const serviceToken = new RegExp(
  [
    '^(gh[opsur]_|github_pat_|glpat-|hf_|sk-|xox[abps]-|pypi-|gnt1\\.)[\\w-]{20}',
    '^A[KS]IA[A-Z0-9]{16}$',
    '^eyJ[\\w-]+\\.eyJ',
    '^Bearer \\S{16}',
  ].join('|'),
)
const secretValue = new RegExp(
  '-----BEGIN [A-Z ]*PRIVATE KEY-----|://[^/\\s:@]*:[^/\\s@]+@|' +
    // A field of a connection string.
    '(?:^|[\\s;&?])(?i:password|pwd|AccountKey|SharedAccessKey)=[^\\s;&$"\']',
)

export function isServiceToken(value: string): boolean {
  return serviceToken.test(value)
}

/** Detects Booleans, and numbers that are too short for a PIN or have a fraction. */
export function isPlainValue(value: string): boolean {
  return /^([-+]?(\d{1,3}|\d{0,5}\.\d{1,9})(e[-+]?\d{1,3})?|true|false|yes|no|on|off)$/i.test(value)
}

export function looksSecret(name: string, value: string): boolean {
  if (secretValue.test(value) || isServiceToken(value)) return true
  if (value === '' || name.startsWith('BASH_FUNC_')) return false
  const upper = name.toUpperCase()
  if (pointer.test(upper)) return false
  if (secretWord.test(upper)) return true
  const isRandom = /^(?=.*[0-9])(?=.*[A-Za-z])[\w+/=-]{24,}$/.test(value)
  if (isRandom && /(^|_)(TOKENS?|KEYS?)(_|$)/.test(upper)) return true
  return secretEnd.test(upper) && !harmless.test(upper) && !isPlainValue(value)
}
