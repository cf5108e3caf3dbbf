// Installs the tests' Apptainer as a setuid program, in a mount namespace that the test owns.

import { dirname } from 'node:path'
import { programPath, type Scope } from './service.ts'

/** Returns the installation prefix of Apptainer, or skips the test. */
export function apptainerPrefix(scope: Scope): string {
  return dirname(dirname(programPath(scope, 'apptainer')))
}

/**
 * Shell code for root that installs a copy of the Apptainer in `$APPTAINER`, links it from
 * /usr/local/bin, and denies it user namespaces. A setuid copy runs only from the prefix for which
 * it was compiled, which is below /home.
 */
export const installSetuid = `set -e
  to=$("$APPTAINER/bin/apptainer" buildcfg | sed -n s/^PREFIX=//p) starter=libexec/apptainer/bin/starter
  case $to in /home/?*) ;; *) echo "unexpected prefix: $to" >&2; exit 1 ;; esac
  install -D "$APPTAINER/bin/apptainer" "$to/bin/apptainer"
  install -D "$APPTAINER/$starter" "$to/$starter"
  install -m 4755 "$APPTAINER/$starter" "$to/$starter-suid"
  mkdir -p "$to/etc" "$to/var/apptainer/mnt/session"
  cp -r "$APPTAINER/etc/apptainer" "$to/etc"
  ln -s "$APPTAINER/lib" "$to/lib"
  sed -i 's/^allow user ns.*/allow user ns = no/' "$to/etc/apptainer/apptainer.conf"
  ln -sf "$to/bin/apptainer" /usr/local/bin/apptainer`
