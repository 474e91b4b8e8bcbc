"""The summary of machines, checks and problems that the web page and `priomon top` show."""
