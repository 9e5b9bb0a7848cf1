# shellcheck shell=sh disable=SC2034,SC2154
# Name a new major version of a runtime or database in a plan. The package manager does not know the applications that
# were built for the old one, such as those in /opt.

report_major_versions() { # plan
    awk -F '\t' -v OFS='\t' "$awk_version"'
    # "parts" is the number of parts of a version that make a major one.
    function runtime(title, pattern, parts, advice) { titles[++count] = title; patterns[count] = "^(" pattern ")$"; lengths[count] = parts; advices[count] = advice }
    function major(version, parts,    part) {
        version = upstream(version)
        if (title == "Java") sub(/^1\./, "", version)
        split(version, part, ".")
        return parts == 1 || part[2] == "" ? part[1] : part[1] "." part[2]
    }
    BEGIN {
        data = "Its data may need an upgrade of its own; read the release notes."
        runtime("Node.js", "nodejs|nodejs-current|nsolid", 1, "Native modules of applications need \047npm rebuild\047.")
        runtime("Python", "python3?", 2, "Virtual environments have to be created again.")
        runtime("PHP", "php|php-(cli|fpm)|libapache2-mod-php|php[0-9.]+-cli", 2, "Check the extensions, and the socket that the web server uses.")
        runtime("Ruby", "ruby", 2, "Gems with native extensions have to be installed again.")
        runtime("Perl", "perl", 2, "Modules from CPAN have to be installed again.")
        runtime("Java", "default-jre-headless|j(re|dk)-openjdk(-headless)?|java-latest-openjdk-headless|openjdk-[0-9]+-jre-headless", 1, "Check that the applications support it.")
        runtime(".NET", "dotnet-(host|runtime)", 1, "Applications still need the runtime that they were built for.")
        runtime("Erlang", "erlang(-base)?", 1, "Check that the applications, such as RabbitMQ, support it.")
        runtime("PostgreSQL", "postgresql(-server)?|postgresql-[0-9]+", 1, "Existing databases need an upgrade of their own.")
        runtime("MariaDB", "[Mm]aria[Dd][Bb](-server)?", 2, data)
        runtime("MySQL", "mysql(-community)?-server", 2, data)
        runtime("MongoDB", "mongodb-org-server", 1, data)
    }
    $3 == "" { next }
    {
        name = $1; sub(/:.*/, "", name)
        for (i = 1; i <= count; i++) if (name ~ patterns[i]) {
            title = titles[i]; old = major($2, lengths[i]); new = major($3, lengths[i])
            # A package with the version in its name comes beside the old one, and often becomes the default.
            is_beside = $2 == "" && name ~ /^(php|openjdk-|postgresql-)[0-9]/
            if (new == "" || old "" == new "" || $2 == "" && (!is_beside || i in found)) continue
            found[i] = title " " new OFS $1 OFS title (is_beside ? " " new " is newly installed. " : " goes from " old " to " new ". ") advices[i]
        }
    }
    END { for (i = 1; i <= count; i++) if (i in found) print found[i] }' "$1" | cautions major_version
}
