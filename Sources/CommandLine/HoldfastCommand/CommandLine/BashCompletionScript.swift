internal import ArgumentParser

/// The completion script for bash, which splits a word such as `db:migrate` at `:` and `@`.
enum BashCompletionScript {
    /// Joins those parts, and removes from each candidate what bash will not replace.
    private static let wrapper = #"""

        _holdfast_whole_words() {
            local -a parts=("${COMP_WORDS[@]}") joined=()
            local rest="${COMP_LINE}" whole="${2}" part
            local -i index count=0 current=0 start=0
            for index in "${!parts[@]}"; do
                part="${parts[index]}"
                if ((index == 0)) || [[ "${rest}" == [[:space:]]* || "${parts[index - 1]: -1}${part::1}" != *[:@]* ]]; then
                    rest="${rest#"${rest%%[![:space:]]*}"}"
                    start=$((${#COMP_LINE} - ${#rest}))
                    count+=1
                fi
                joined[count - 1]+="${part}"
                rest="${rest:${#part}}"
                if ((index == COMP_CWORD)); then
                    current=$((count - 1))
                    [[ "${joined[current]}" == "${part}" ]] || whole="${COMP_LINE:start:COMP_POINT - start}"
                fi
            done
            local -a COMP_WORDS=("${joined[@]}")
            local COMP_CWORD="${current}"
            _holdfast "${1}" "${whole}" "${joined[current - 1]}"
            COMPREPLY=("${COMPREPLY[@]#"${whole%"${2}"}"}")
        }

        complete -o filenames -F _holdfast_whole_words holdfast
        """#

    /// Returns ArgumentParser's answer to `--generate-completion-script`, extended if it is for bash.
    static func extending(_ answer: any Error) -> any Error {
        let script = HoldfastCommand.fullMessage(for: answer)
        return script.hasPrefix("#!/bin/bash")
            ? CleanExit.message(script + "\n" + Self.wrapper) : answer
    }
}
