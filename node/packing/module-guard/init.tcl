# [TRUST-2] Makes Tcl, and thus Environment Modules and Lmod's translator, read only the files that
# check.sh accepts. Each new interpreter reads this file in place of its library's.

namespace eval ::gridnode {
  variable guard $::env(GRIDNODE_MODULE_GUARD)
  variable trusted {}

  proc isTrusted {path} {
    variable guard
    variable trusted
    if {$trusted eq {} && [file exists $guard/log]} {
      set log [::gridnode::real_open $guard/log]
      foreach line [split [read $log] \n] {
        if {[string first \t $line] < 0} {dict set trusted $line 1}
      }
      close $log
    }
    if {[dict exists $trusted $path]} {return 1}
    set program [expr {[info exists ::argv0] ? [file normalize $::argv0] : {}}]
    # `exec` would take a word such as `>x` for a redirection.
    set word [file join [pwd] $path]
    # The libraries of a module may be a user's, or break bash.
    set libraries [array get ::env LD_*]
    foreach {name _} $libraries {unset ::env($name)}
    set isRefused [catch {exec -ignorestderr /bin/bash -p $guard/check.sh $program $word}]
    array set ::env $libraries
    if {$isRefused} {return 0}
    dict set trusted $path 1
    return 1
  }

  # An error in a file of defaults would fail the commands for all other modules too.
  proc checked {path} {
    variable guard
    if {[isTrusted $path]} {return $path}
    if {[file exists $path] && [file tail $path] in {.modulerc .version}} {return $guard/empty}
    return -code error -errorcode {POSIX EACCES {permission denied}} \
      "$path: missing, or writable by others than data.module_maintainers"
  }

  proc wrap {name arguments body} {
    rename ::$name ::gridnode::real_$name
    proc ::$name $arguments $body
  }

  # Environment Modules sets `firstline` if it only wants to recognize a modulefile.
  wrap open {path args} {
    upvar 1 firstline firstline
    set isListing [expr {[info exists firstline] && $firstline}]
    if {!$isListing && ![string match |* $path] && ![string match {[wa]*} [lindex $args 0]]} {
      set path [::gridnode::checked $path]
    }
    ::gridnode::real_open $path {*}$args
  }

  wrap source args {
    tailcall ::gridnode::real_source {*}[lrange $args 0 end-1] [::gridnode::checked [lindex $args end]]
  }

  # `package require` and `auto_path` use `open`, `source` and this.
  wrap load args {
    set at [lsearch -not -glob $args -*]
    # An empty name means a library that is loaded already. With a bare one, the dynamic linker would search.
    if {[lindex $args $at] ne {}} {lset args $at [::gridnode::checked [file join [pwd] [lindex $args $at]]]}
    set result [::gridnode::real_load {*}$args]
    # The optional library of Environment Modules reads files without `open`.
    if {[info commands ::readFile] ne {} && [info procs ::readFile] eq {}} {
      ::gridnode::wrap readFile {path {firstline 0} args} {
        if {!$firstline} {set path [::gridnode::checked $path]}
        ::gridnode::real_readFile $path {*}[lrange [info level 0] 2 end]
      }
    }
    return $result
  }

  # A module may have changed TCL_LIBRARY in this process before the interpreter is created.
  proc created {command code child _} {
    variable guard
    if {$code == 0 && [lindex $command 1] eq "create" && ![$child eval namespace exists ::gridnode]} {
      catch {$child eval [list source $guard/init.tcl]}
      $child eval unset -nocomplain ::errorInfo ::errorCode
    }
  }
  trace add execution ::interp leave ::gridnode::created

  # Versions before 4 are C programs that read modulefiles themselves.
  if {![catch {file readlink /proc/self/exe} program] && [file tail $program] eq "modulecmd"} {
    catch {
      set log [::gridnode::real_open $guard/log {WRONLY APPEND}]
      puts $log "$program\t\t-"
      close $log
    }
    exit 1
  }
}

# Tcl then continues its search, and reads its own init.tcl.
error "not the library"
